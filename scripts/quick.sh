#!/bin/bash
# quick.sh [PACKAGE...]: vets and tests packages with -short, which skips the tests that need root, a cluster or a
# browser. Go's test cache applies. Without arguments, it takes the packages that differ from $BASE (default: HEAD),
# or those of the last commit if nothing differs. It adds their direct importers, which have most tests of some packages.
set -euo pipefail
cd "$(dirname "$0")/.."

# changed_files prints the files that differ from a commit, and the untracked ones.
changed_files() {
  git diff --name-only "$1" --
  git ls-files --others --exclude-standard
}

# package_of prints the package that contains a file or its test data. It prints nothing for other modules.
package_of() {
  local dir
  dir=$(dirname "${1%%/testdata/*}")
  [[ $1 != */testdata/* ]] || dir=${1%%/testdata/*}
  until [ "$dir" = . ] || compgen -G "$dir/*.go" >/dev/null; do dir=$(dirname "$dir"); done
  [ "$dir" != . ] || dir=test/structure # it tests the files outside of packages
  [ "$(cd "$dir" && go env GOMOD)" != "$PWD/go.mod" ] || echo "./$dir"
}

# importers_of prints the packages that have tests, and whose code or tests import one of the given packages,
# and the integration tests of those.
importers_of() {
  local imports='{{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}'
  go list -f "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} $imports {{end}}" ./... |
    grep -F "$(go list -f ' {{.ImportPath}} {{"\n"}}{{.ImportPath}}/integration ' "$@")" | cut -d ' ' -f 1
}

packages=("$@")
if [ $# = 0 ]; then
  files=$(changed_files "${BASE:-HEAD}")
  [ -n "$files" ] || files=$(changed_files HEAD~)
  mapfile -t packages < <(while read -r file; do package_of "$file"; done <<<"$files" | sort -u)
  # A package whose files all have build tags of the long evaluations has nothing to build here.
  [ ${#packages[@]} = 0 ] ||
    mapfile -t packages < <(go list -e -f '{{if or .GoFiles .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "${packages[@]}")
fi
if [ ${#packages[@]} = 0 ]; then
  echo "no package of this module has changed"
  exit 0
fi
mapfile -t importers < <(importers_of "${packages[@]}")
go test -short -vet=all "${packages[@]}" "${importers[@]}"
