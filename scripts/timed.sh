#!/bin/bash
# timed.sh FILE COMMAND...: runs a tool or a test for `go test`, and appends its kind, package and CPU seconds to a file.
set -euo pipefail
times=$1; shift

case $1 in
  *.test)
    step="test $(pwd -P)"
    export CGO_ENABLED=0 # the race detector's setting must not reach the programs that a test builds
    ;;
  *)
    step="${1##*/} ${TOOLEXEC_IMPORTPATH:-}"
    export GOGC=400 # a sixth less work, for some more memory
    ;;
esac

TIMEFORMAT="%U %S ${step//%/%%}"
{ time "$@" 2>&3 3>&-; } 3>&2 2>>"$times"
