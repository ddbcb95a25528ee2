#!/bin/bash
# slow.sh NAME: prints where the time of the last `test.sh NAME` went, by package.
set -euo pipefail
cd "$(dirname "$0")/.."
[ -f ".cache/$1.times" ] || { echo "$0: no run named $1 in .cache; run its tests first" >&2; exit 1; }

# The second input has the elapsed time of each package.
sed -nE '/"Test":/d; s/.*"Action":"(pass|fail)","Package":"([^"]*)","Elapsed":([0-9.]+).*/\3 0 elapsed \2/p' ".cache/$1.json" |
  awk -v module="$(go list -m)/" -v root="$(pwd -P)/" '
    # owner returns the folder of a package of this module. A package that is compiled for a test counts for that test.
    function owner(path) {
      sub(/.* \[/, "", path)
      sub(/\.test]?$/, "", path)
      if (index(path, module) == 1) return substr(path, length(module) + 1)
      if (index(path, root) == 1) return substr(path, length(root) + 1)
      return "(dependencies)"
    }
    function add(name, kind, value) { names[name]; seconds[name, kind] += value }
    function row(name, cpu) {
      cpu = seconds[name, "compile"] + seconds[name, "link"] + seconds[name, "test"]
      return sprintf("%8.1f %8.1f %8.1f %8s %8.1f  %s", cpu, seconds[name, "compile"], seconds[name, "link"],
        timed ? sprintf("%.1f", seconds[name, "test"]) : "-", seconds[name, "elapsed"], name)
    }
    /^[0-9]/ {
      kind = $3 ~ /^(link|test|elapsed)$/ ? $3 : "compile"
      if (kind == "test") timed = 1
      path = $0
      sub(/^[^ ]+ [^ ]+ [^ ]+ /, "", path)
      add(owner(path), kind, $1 + $2)
      add("(total)", kind, $1 + $2)
    }
    END {
      print "CPU seconds, and the elapsed seconds of the tests." (timed ? "" : " TESTCACHE=off also records the CPU time of the tests.")
      printf "%8s %8s %8s %8s %8s  %s\n", "CPU", "compile", "link", "test", "elapsed", "package"
      fflush()
      for (name in names) print row(name) | "sort -rn"
    }' ".cache/$1.times" -
