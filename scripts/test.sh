#!/bin/bash
# test.sh NAME ARGUMENT...: runs `go test` with these flags and packages, and fails if a test fails or is skipped.
# The events stay in .cache/NAME.json. SHUFFLE=on runs the tests of each package in a random order, and SHUFFLE=SEED repeats one.
set -euo pipefail
name=$1; shift

# Tests wait about as long as they compute, so more of them run than there are cores. The limit keeps a large machine
# within the kernel's default number of neighbours and inotify instances.
cores=$(nproc)
[ "$cores" -le 4 ] || cores=4

# The settings for the compiler must not reach the tests, or the programs that they build.
exec "$(dirname "$0")/report.sh" "$name" go test -json -exec 'env -u GOGC CGO_ENABLED=0' -vet=off -count=1 -timeout 60m \
  -p $((cores + 1)) -parallel $((2 * cores)) -shuffle "${SHUFFLE:-off}" "$@"
