// Package version has the version that the programs, the packages, the image and the chart of a release share.
//
// The file VERSION names the next release. Only the commit with that tag has this plain version. Every other commit has
// a Go pseudo-version, so that an upgrade between any two commits replaces the daemons. The commit comes from the build
// information, which the linker writes, so a new commit invalidates neither compiled packages nor cached tests.
package version

import (
	_ "embed"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"
)

//go:embed VERSION
var file string

var running = sync.OnceValue(func() string {
	next := strings.TrimSpace(file)
	if info, ok := debug.ReadBuildInfo(); ok {
		return Of(next, info)
	}
	return next
})

// Release returns the version of the running program, such as "v1.2.0" or "v1.2.0-0.20260102030405-0123456789ab".
func Release() string { return running() }

// Of returns the version of a program whose file VERSION contains next. It is next itself if Go recorded no commit, as
// in a build from a source archive. The result is valid as an image tag and as a label value.
func Of(next string, info *debug.BuildInfo) string {
	// Go derives the module's version from the latest tag: it is that tag, or it sorts between the tag and any later one.
	module, _, _ := strings.Cut(info.Main.Version, "+")
	if slices.Compare(numbers(module), numbers(next)) >= 0 {
		return module
	}

	// No tag of the next release exists yet. A pseudo-version ends with the time and the hash of its commit.
	parts := strings.FieldsFunc(module, func(r rune) bool { return r == '.' || r == '-' })
	var date, commit string
	if len(parts) >= 5 && len(parts[len(parts)-2]) == len(timeLayout) {
		date, commit = parts[len(parts)-2], parts[len(parts)-1]
	}
	for _, s := range info.Settings { // the commit may have the tag of an earlier release instead
		if t, err := time.Parse(time.RFC3339, s.Value); s.Key == "vcs.time" && err == nil {
			date = t.UTC().Format(timeLayout)
		} else if s.Key == "vcs.revision" {
			commit = s.Value
		}
	}
	if date == "" || commit == "" {
		return next
	}
	base, _, _ := strings.Cut(next, "-")
	return fmt.Sprintf("%s-0.%s-%.12s", base, date, commit)
}

// timeLayout is that of the time in a pseudo-version: https://go.dev/ref/mod#pseudo-versions
const timeLayout = "20060102150405"

// numbers returns the major, minor and patch number, or nil for a text such as "(devel)".
func numbers(version string) []int {
	n := make([]int, 3)
	if _, err := fmt.Sscanf(version, "v%d.%d.%d", &n[0], &n[1], &n[2]); err != nil {
		return nil
	}
	return n
}
