#!/bin/bash
# packages.sh test|race|engines: prints the packages that `make test`, `make race` or `make test-system` tests.
set -euo pipefail
cd "$(dirname "$0")/.."

# These need container engines or servers, whose packages install services.
engines='^\./test/(runtime|daytwo)$'

# These run whole programs. The detector covers the concurrent parts of those in their own packages, at less cost.
outside='^\./(test|examples|internal/lab|cmd)(/|$)'

# tested prints the packages that have tests. Those that take long come first, so that they do not run alone at the end.
tested() {
  go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./daemon ./firewall ./test/... ./... | sed "s|^$(go list -m)|.|"
}

# is_concurrent reports whether the code or the tests of a package start a goroutine, or the routines of a node.
is_concurrent() {
  grep -qE '^\s*go [[:alnum:]_.]+[({[]|\.Go\(|AfterFunc\(|routine\.[A-Z]' "$1"/*.go
}

case ${1:-} in
  test) tested | grep -vE "$engines" ;;
  engines) tested | grep -E "$engines" ;;
  race) tested | grep -vE "$outside" | while read -r package; do ! is_concurrent "$package" || echo "$package"; done ;;
  *) echo "usage: packages.sh test|race|engines" >&2; exit 2 ;;
esac
