#!/bin/bash
# prepare-tests.sh BIN_DIR PACKAGE...: installs and builds what the tests of these packages need, and nothing else.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=$1; shift

case " $* " in
  *" ./test/ui"*)
    scripts/need.sh test-system
    make --no-print-directory -s tools
    scripts/receivers.sh "$bin"
    exit
    ;;
esac

# The source files of this module that the tests consist of.
sources=$(
  go list -deps -test -f '{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}' "$@" |
    grep '\.go$' | sort -u
)
mentions() { [ -n "$(xargs -d '\n' grep -lF -- "$1" <<<"$sources")" ]; }

if grep -qE '/test/(runtime|daytwo)/' <<<"$sources"; then
  scripts/need.sh engines
else
  scripts/need.sh test
fi
if mentions BULKHEAD_BIN; then
  make --no-print-directory -s tools
fi
if mentions receivers; then
  scripts/receivers.sh "$bin"
fi
