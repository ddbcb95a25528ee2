#!/bin/bash
# e2e.sh [NODES:FAMILY…]: upstream's NetworkPolicy suite against Bulkhead as the only policy engine, on a cluster
# of each kind (1:ipv4 3:ipv4 1:dual 3:dual6), and upstream's ClusterNetworkPolicy suite on those with several nodes.
# Then the chart's installation, upgrade and removal. Ends with a table; reports stay in .cache/kube/reports.
# FOCUS picks specs of the NetworkPolicy suite by a regular expression.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
export KUBE_CLUSTER=${KUBE_CLUSTER:-e2e} KUBE_BIN=${KUBE_BIN:-$root/.cache/kube/bin}
cluster=$root/test/kube/cluster
reports=$root/.cache/kube/reports
[ $# -gt 0 ] || set -- 1:ipv4 3:ipv4 1:dual 3:dual6

suite() { # REPORT_DIR
  mkdir -p "$1"
  echo 'promoterE2eRegistry: localhost' >"$1/images.yaml"
  # The machine's kernel need not have SCTP; test/netpol asks for it by raw packets.
  "$cluster" on 1 ginkgo --procs=5 --timeout=60m --no-color --focus="${FOCUS:-\[Feature:NetworkPolicy\]}" --skip=SCTPConnectivity \
    "$KUBE_BIN/e2e.test" -- --kubeconfig="${KUBE_DIR:-$root/.cache/kube/$KUBE_CLUSTER}/kubeconfig" --kube-test-repo-list="$1/images.yaml" \
    --provider=skeleton --report-dir="$1" --dump-logs-on-failure=false >"$1/out.txt" 2>&1
}

row() { printf '| %s | %s | %s | %s | %s | %d s |' "$1" "${kind%%:*}" "${kind##*:}" "${@:2}"; } # SUITE PASSED FAILED SECONDS

rows=() failed=0
trap '"$cluster" down' EXIT
for kind; do
  report=$reports/${kind/:/-}
  rm -rf "$report"
  "$cluster" up "${kind%%:*}" "${kind##*:}" >&2
  "$root/test/kube/engine.sh" >&2
  echo "running the suite on $kind: $report/out.txt" >&2
  suite "$report" || failed=1
  # shellcheck disable=SC2046 # one argument for each column
  rows+=("$(row NetworkPolicy $(awk '/^Ran /{seconds=$7} /^(SUCCESS|FAIL)!/{passed=$3; bad=$6}
    END{print passed==""?"none":passed, bad==""?"all":bad, int(seconds)}' "$report/out.txt"))")
  grep -aE '^\s+\[FAIL\]' "$report/out.txt" | sort -u >&2 || true
  if [ "${kind%%:*}" -gt 1 ]; then # two of its pods use the same host ports
    echo "running the ClusterNetworkPolicy suite on $kind: $report/conformance.txt" >&2
    SECONDS=0
    "$root/test/kube/conformance.sh" >"$report/conformance.txt" 2>&1 || failed=1
    # shellcheck disable=SC2046
    rows+=("$(row ClusterNetworkPolicy $(awk '/^    --- PASS/{passed++} /^    --- FAIL/{bad++}
      END{print passed+0, passed+bad?bad+0:"all"}' "$report/conformance.txt") $SECONDS)")
    grep -aE 'no SCTP sockets|--- FAIL' "$report/conformance.txt" >&2 || true
  fi
  "$cluster" down
done
chart=passed
"$root/test/kube/chart.sh" -v >"$reports/chart.txt" 2>&1 || failed=1 chart="failed, see $reports/chart.txt"
printf '\n| suite | nodes | addresses | passed | failed | time |\n|---|---|---|---|---|---|\n'
printf '%s\n' "${rows[@]}"
echo; echo "chart: $chart; $("$KUBE_BIN/kube-apiserver" --version)"
exit $failed
