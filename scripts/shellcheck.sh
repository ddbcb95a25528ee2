#!/bin/bash
# Runs ShellCheck on every script, including new ones that Git does not track yet. A script has the extension .sh, or
# names a shell in its first line.
set -euo pipefail
cd "$(dirname "$0")/.."
{
  git grep --untracked -l '' -- '*.sh'
  git grep --untracked -nIE '^#!.*[/ ](ba)?sh( |$)' | sed -n 's/:1:#!.*//p'
} | sort -u | xargs -d '\n' shellcheck --external-sources --source-path=SCRIPTDIR --severity=warning
