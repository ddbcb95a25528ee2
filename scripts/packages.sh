#!/bin/bash
# packages.sh test|test-programs|engines|race: prints the packages that a target tests. Each package that has tests is in
# exactly one of the first three, of which engines belongs to `make test-platforms`.
set -euo pipefail
cd "$(dirname "$0")/.."

# These run whole programs. The detector covers the concurrent parts of those in their own packages, at less cost.
outside='^\./(test|examples|internal/lab|cmd)(/|$)'

# tested prints the packages that have tests. Those that take long come first, so that they do not run alone at the end.
tested() {
  go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' \
    ./daemon ./firewall ./test/... ./cmd/... ./internal/lab ./internal/cli/protect ./internal/node/enforce/... ./... |
    sed "s|^$(go list -m)|.|"
}

# group_of prints the one group of a package.
group_of() {
  case $1 in
    ./test/runtime | ./test/daytwo) echo engines ;; # they need container engines or servers, whose packages install services
    ./test/structure | ./test/netpol | ./test/story) echo test ;;
    ./test/* | ./examples/* | ./daemon | ./internal/lab | ./cmd/bulkhead-lab) echo test-programs ;;
    *) echo test ;;
  esac
}

# is_concurrent reports whether the code or the tests of a package start a goroutine, or the routines of a node.
# The code of integration tests is in the folder above.
is_concurrent() {
  grep -qE '^\s*go [[:alnum:]_.]+[({[]|\.Go\(|AfterFunc\(|routine\.[A-Z]' "$1"/*.go "${1%/integration}"/*.go
}

case ${1:-} in
  test | test-programs | engines) tested | while read -r package; do [ "$(group_of "$package")" != "$1" ] || echo "$package"; done ;;
  race) tested | grep -vE "$outside" | while read -r package; do ! is_concurrent "$package" || echo "$package"; done ;;
  *) echo "usage: packages.sh test|test-programs|engines|race" >&2; exit 2 ;;
esac
