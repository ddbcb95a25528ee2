#!/bin/bash
# conformance.sh [TEST_FLAGS…]: runs upstream's ClusterNetworkPolicy conformance suite on a cluster of two or more nodes
# that is up and has a policy engine (engine.sh). It needs the programs of build.sh.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
cluster=$root/test/kube/cluster
bin=${KUBE_BIN:-$root/.cache/kube/bin}
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT

# The suite's pods name this image, and start their servers through bash.
printf '#!/bin/sh\nexec /bin/sh "$@"\n' >"$work/bash"
"$root/test/kube/image.sh" registry.k8s.io/e2e-test-images/agnhost:2.45 '["/agnhost","pause"]' \
  "$bin/agnhost=/agnhost" /bin/busybox=/bin/sh "$work/bash=/bin/bash" >"$work/agnhost.tar"
"$cluster" load "$work/agnhost.tar"

go -C "$root/test/kube" mod download sigs.k8s.io/network-policy-api
api=$(go -C "$root/test/kube" list -m -f '{{.Dir}}' sigs.k8s.io/network-policy-api)
"$cluster" kubectl apply --server-side -f - <"$api/config/crd/experimental/policy.networking.k8s.io_clusternetworkpolicies.yaml"
# kubectl wait fails at once if the API server has not written the first condition yet.
attempts=1
until "$cluster" kubectl wait --for=condition=Established crd/clusternetworkpolicies.policy.networking.k8s.io; do
  [ $((attempts++)) -lt 10 ] || exit 1
  sleep 1
done
"$cluster" on 1 "$bin/conformance.test" -test.v -test.timeout=60m "$@"
