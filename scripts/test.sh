#!/bin/bash
# test.sh NAME ARGUMENT...: runs `go test` with these flags and packages, and fails if a test fails or is skipped.
# The events stay in .cache/NAME.json, and the CPU times in .cache/NAME.times.
# SHUFFLE=on runs the tests of each package in a random order, and SHUFFLE=SEED repeats one.
# TESTCACHE=off also runs the packages whose results Go has cached.
set -euo pipefail
name=$1; shift
root=$(cd "$(dirname "$0")/.." && pwd)

# Tests wait about as long as they compute, so more of them run than there are cores. The limit keeps a large machine
# within the kernel's default number of neighbours and inotify instances.
cores=$(nproc)
[ "$cores" -le 4 ] || cores=4

mkdir -p "$root/.cache"
: >"$root/.cache/$name.times"
timed="'$root/scripts/timed.sh' '$root/.cache/$name.times'"
flags=(-json -vet=off -timeout 60m -p $((cores + 1)) -parallel $((2 * cores)) -toolexec "$timed")
[ "${SHUFFLE:-off}" = off ] || flags+=(-shuffle "$SHUFFLE")
[ "${TESTCACHE:-on}" != off ] || flags+=(-count=1 -exec "$timed")

# Go reuses a result only if the variables that the tests read are unchanged, and it sees neither the kernel nor other
# programs. These two differ in each run, so a package runs again if it called roottest.Need or searched for a program.
export BULKHEAD_RUN=$EPOCHREALTIME
export PATH=$PATH:/nonexistent/$BULKHEAD_RUN

# The setting for the compiler must not reach the tests.
exec "$root/scripts/report.sh" "$name" env -u GOGC go test "${flags[@]}" "$@"
