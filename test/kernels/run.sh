#!/bin/bash
# run.sh runs each of CHECKS on each of KERNELS in a fresh guest, and prints a table. See docs/reference/kernels.md.
set -euo pipefail
cd "$(dirname "$0")/../.."
cache=$PWD/.cache/kernels
declare -A suites=([5.10]=bullseye [6.1]=bookworm [6.12]=trixie [arm64]=trixie)
declare -A flavors=([arm64]=arm64-16k) # with pages of 16 KiB, as on a Raspberry Pi 5
read -ra kernels <<<"${KERNELS:-5.10 6.1 6.12 arm64}"
read -ra checks <<<"${CHECKS:-demo verdicts restarts packets fallbacks groups lookups attacks package refusal}"

boot() { test/kernels/boot.sh "$cache/$kernel" "$disk" "$@"; }

# go_tests PACKAGE PATTERN [FLAG] builds a package's tests here and runs some of them in a guest. Without udev, nothing loads tun.
go_tests() {
  go test -vet=off -c -o "$cache/" "./$1" &&
    boot shell "modprobe tun; cd $1; /repo/.cache/kernels/${1##*/}.test -test.v -test.run '^Test($2)\$' ${3-}"
}

build_package() { go run -C deploy/release . -deb "$cache/bulkhead.deb"; }

fallbacks='Hold|Standby.*|Fallback.*|CheckKernel.*|KernelWithout.*'
groups='UpgradeToGroups|RegroupingLosesNothing|GroupMemberIsRevoked|NodeFilter.*'
lookups='QueryFilter.*'
# One emulated processor finds no race, and would take hours for the tests of size.
races='Loses?Nothing|LeaksNothing|ChangeOfForm|ChangeKeeps|InALoop|Contention|WhileElementsExpire|AcrossRemoval|DuringResize'
large='Flood|Fair|Many|Bulk|Churn|Oversized|Bounded|RemovesWorkloads|InitialLoad'
no_packets='KernelFollows|KernelTable|Faults|Golden|ShutdownState|Signals|RepairsDrift|Watch|Canary|EmptySets'

# shellcheck disable=SC2016 # the guest expands it
check_demo() { boot shell '$BULKHEAD_BIN/demo'; }
check_verdicts() { go_tests test/netpol Kernel; }
check_restarts() { go_tests test/kernels 'Restarts|MissingRulesAlert'; }
check_fallbacks() { go_tests firewall "$fallbacks"; }
check_groups() { go_tests firewall "$groups"; }
check_lookups() { go_tests firewall "$lookups"; }
# The other tests of firewall, so a new one runs by default. Most wait for packets that must not arrive, so several run at once.
check_packets() {
  local absent=
  # These examine a table that has outlasted its owner, which needs Linux 6.9. The fallbacks test the standby copy instead.
  [ "$kernel" != 6.1 ] || absent='|Restart|OthersCannotChange|ReadSpec|NamesSurvive|TableTakeover'
  go_tests firewall '.*' "-test.parallel 4 -test.timeout 0 -test.skip '^Test($fallbacks|$groups|$lookups$absent)\$|$races|$large|$no_packets'"
}
check_attacks() {
  local absent=
  [ "$kernel" != 6.1 ] || absent=-test.skip=TestRawFrames/./tricks/tcx_ # Linux 6.6 added the tcx hooks
  go_tests test/attack 'DeniedConnections|RawFrames' $absent
}
check_package() { build_package && boot systemd 'test/kernels/package.sh install' && boot systemd 'test/kernels/package.sh rebooted'; }
check_refusal() {
  build_package || return
  if [ "$kernel" = 5.10 ]; then
    boot systemd 'test/kernels/package.sh refuse SO_NETNS_COOKIE'
  else
    boot systemd 'rm "$(modinfo -n nft_log)"; test/kernels/package.sh refuse nft_log'
  fi
}

# applies reports whether the check can run on the kernel. The arm64 guest has neither systemd nor Podman.
applies() {
  case $kernel/$check in
    5.10/refusal) return 0 ;;
    5.10/* | arm64/package | arm64/refusal) return 1 ;;
  esac
}

for check in "${checks[@]}"; do
  declare -F "check_$check" >/dev/null || { echo "unknown check $check; use $(compgen -A function check_ | cut -d_ -f2 | xargs)" >&2; exit 2; }
done
for kernel in "${kernels[@]}"; do
  test/kernels/fetch.sh "${suites[$kernel]:?unknown kernel $kernel; use ${!suites[*]}}" "${flavors[$kernel]:-amd64}" "$cache/$kernel"
done

disk=$cache/disk.$$
trap 'rm -f "$disk"' EXIT
table=$(printf '%-28s' kernel; printf '%-11s' "${checks[@]}") status=0
for kernel in "${kernels[@]}"; do
  export GOARCH=amd64
  if [ "$kernel" = arm64 ]; then
    GOARCH=arm64
    make --no-print-directory -s tools BIN="$PWD/bin/arm64"
  fi
  table+=$(printf '\n%-28s' "$(ls "$cache/$kernel/lib/modules")")
  for check in "${checks[@]}"; do
    result=-
    if applies; then
      log=.cache/kernels/$kernel-$check.log result=pass SECONDS=0
      "check_$check" >"$log" 2>&1 || result=FAIL status=1
      echo "$kernel $check: $result after $SECONDS s; see $log"
      rm -f "$disk"
    fi
    table+=$(printf '%-11s' "$result")
  done
done
printf '\n%s\n' "$table"
exit $status
