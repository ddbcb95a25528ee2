#!/bin/bash
# test.sh race|norace PACKAGE...: the tests of these packages as `go test -json` prints them, in two parts.
# norace has what the race detector is left out of, since it takes several times the CPU time, and a build of its own:
#   - flow, policy and internal/{model,rules,portset}: nothing there starts a goroutine (goroutines_test.go checks that);
#   - examples, test/... and bulkhead-lab, which drive our programs from outside; but test/attack has daemons of its own;
#   - tests in files that begin with "//go:build !race": they bring much data to code whose goroutines smaller tests
#     watch, or measure memory.
# race has all others.
set -euo pipefail
cd "$(dirname "$0")/.."
how=$1; shift
run() { go test -json -exec 'env -u GOGC CGO_ENABLED=0' -vet=off -count=1 -p 3 -parallel 4 -timeout 25m "$@"; }
# The build for the race detector saves the time to optimize the largest dependencies, which the tests hardly run.
race=(-race)
rarely_run=(k8s.io google.golang.org github.com/{containerd,gogo,google/gnostic-models,klauspost,leodido,miekg} golang.org/x/{text,tools})
for module in "${rarely_run[@]}"; do
  race+=("-gcflags=$module/...=-N -l -dwarf=false")
done
alone() { grep -E '/(flow|policy|internal/(model|rules|portset)|examples|test|cmd/bulkhead-lab)(/|$)' | grep -v '/test/attack$'; }
# The browser tests are a separate module. They run only if they are named.
browser='' patterns=()
for p; do
  case $p in ./test/ui*) browser=1 ;; *) patterns+=("$p") ;; esac
done
packages=$([ ${#patterns[@]} = 0 ] || go list "${patterns[@]}")
without=$(alone <<<"$packages" || true)
with=$(grep -vxFf <(echo "$without") <<<"$packages" || true)
# A package without tests would be compiled all the same.
[ -z "$with" ] || with=$(go list -tags race -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $with)
failed=0
if [ "$how" = race ]; then
  [ -z "$with" ] || CGO_ENABLED=1 run "${race[@]}" $with || failed=1
else
  # These tests wait for much. Meanwhile what the others need is compiled, which say themselves what does not compile.
  [ -z "$with" ] || CGO_ENABLED=1 nice -n 19 go list "${race[@]}" -export -test $with >/dev/null 2>&1 &
  [ -z "$with" ] || files=$(go list -f '{{range .TestGoFiles}}{{$.Dir}}/{{.}} {{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{.}} {{end}}' $with | xargs -r grep -lx '//go:build !race' || true)
  # shellcheck disable=SC2046 # one argument for each folder
  [ -z "${files-}" ] || run -run "^($(sed -n 's/^func \(Test[A-Za-z0-9]*\)(t .*/\1/p' $files | paste -sd'|'))\$" $(dirname $files | sort -u) || failed=1
  [ -z "$without" ] || run $without || failed=1
  [ -z "$browser" ] || (cd test/ui && run ./...) || failed=1
  wait
fi
exit $failed
