#!/bin/bash
# boot.sh KERNEL DISK INIT COMMAND boots the kernel that fetch.sh unpacked into KERNEL, and runs a shell command in
# the repository. It prints the console, and succeeds if the command does.
#
# DISK is the guest's root file system and is created if missing. INIT is "shell" or "systemd". The guest has no
# network. It sees this machine's /usr and the repository, and its changes to them go to DISK.
#
# With GOARCH=arm64, the guest gets the /usr in KERNEL instead, and Bulkhead's programs from bin/arm64.
set -euo pipefail
kernel=$1 disk=$2 init=$3 command=$4
repo=$(realpath "$(dirname "$0")/../..")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[ -e "$disk" ] || mkfs.ext4 -q "$disk" 4G >/dev/null

# The console is the first serial port. The exit code arrives on a second port.
if [ "${GOARCH-}" = arm64 ]; then
  usr=$kernel/usr busybox=$kernel/usr/bin/busybox bin=/repo/bin/arm64 console=ttyAMA0 status=hvc0
  machine=(qemu-system-aarch64 -M virt -cpu neoverse-n1 -serial stdio
    -device virtio-serial-pci -chardev "file,id=status,path=$work/status" -device "virtconsole,chardev=status")
else
  usr=/usr busybox=$(command -v busybox) bin=/repo/bin console=ttyS0 status=ttyS1
  machine=(qemu-system-x86_64 -serial stdio -serial "file:$work/status")
fi

initrd=$work/initrd
mkdir -p "$initrd"/{bin,etc,modules}
cp "$busybox" "$initrd/bin"
cp "$repo/test/kernels/init.sh" "$initrd/init"
for file in alternatives containers group ld.so.cache os-release passwd protocols services; do
  [ ! -e "/etc/$file" ] || cp -a "/etc/$file" "$initrd/etc"
done
modprobe -d "$kernel" -S "$(ls "$kernel/lib/modules")" --show-depends -a virtio_pci virtio_blk virtio_console crc32c_generic ext4 9pnet_virtio 9p overlay |
  awk '$1 == "insmod" && !listed[$2]++ { print 100 + NR, $2 }' |
  while read -r order module; do xz -dcf "$module" >"$initrd/modules/$order.ko"; done
cat >"$initrd/command" <<END
export HOME=/root TERM=dumb NO_COLOR=1 BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$bin PATH=/usr/sbin:/usr/bin
cd /repo
bash -ec $(printf %q "$command") </dev/null 2>&1 | cat >/dev/console
echo \${PIPESTATUS[0]} >/dev/$status
END
(cd "$initrd" && find . | busybox cpio -o -H newc >"$work/initrd.cpio" 2>/dev/null)

shares=()
for share in "usr=$usr" "modules=$kernel/lib/modules" "repo=$repo"; do
  path=${share#*=}
  shares+=(-virtfs "local,mount_tag=${share%%=*},path=${path//,/,,},readonly=on,security_model=none,multidevs=remap")
done
faster="mitigations=off norandmaps init_on_alloc=0 cryptomgr.notests initcall_blacklist=tracer_init_tracefs,ftrace_check_for_weak_functions"
# With -icount the guest's clock follows its instructions, so slow emulation does not cause timeouts in the tests.
timeout --foreground 1h "${machine[@]}" -nodefaults -display none -no-reboot -accel tcg -icount shift=0 -m 3G \
  -kernel "$kernel"/boot/vmlinuz-* -initrd "$work/initrd.cpio" -drive "file=${disk//,/,,},format=raw,if=virtio,cache=unsafe" "${shares[@]}" \
  -append "console=$console quiet panic=-1 no_timer_check $faster guest_init=$init guest_bin=$bin" </dev/null
[ "$(tr -d '\r' <"$work/status")" = 0 ]
