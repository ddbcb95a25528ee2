#!/bin/bash
# failures.sh FILE...: lists the failed tests in events of `go test -json`, each with the beginnings of its last messages.
# Their whole output can be far above, and as long as a ruleset.
set -euo pipefail

for events in "$@"; do
  sed -nE '/"Action":"fail"/s/.*("Package":"[^"]*","Test":"[^"]*").*/\1/p' "$events" | while read -r test; do
    sed -E 's/"Package":"([^"]*)","Test":"([^"]*)"/failed: \1 \2/' <<<"$test"
    grep -F "$test" "$events" | sed -nE '/rules and counters/d; s/.*"Output":"( +[^ :]+\.go:[0-9]+: .*)\\n"[^"]*.*/\1/p' | tail -n 6 | cut -c -400
  done
done
