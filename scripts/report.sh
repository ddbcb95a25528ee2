#!/bin/bash
# report.sh NAME COMMAND...: summarizes the events of `go test -json` that a command prints, and keeps them in
# .cache/NAME.json. It fails if the command does, or if a test was skipped.
set -euo pipefail
cache=$(cd "$(dirname "$0")/.." && pwd)/.cache
events=$cache/$1.json; shift
mkdir -p "$cache"

go run "${GOTESTSUM:?run this through make}" --format pkgname-and-test-fails --format-hide-empty-pkg --jsonfile "$events" \
  --raw-command --ignore-non-json-output-lines -- "$@"

skipped=$(sed -nE '/"Action":"skip"/s/.*"Package":"([^"]*)".*"Test":"([^"]*)".*/\1 \2/p' "$events")
[ -n "$skipped" ] || exit 0
printf 'skipped tests (every test must run):\n%s\n' "$skipped" >&2
exit 1
