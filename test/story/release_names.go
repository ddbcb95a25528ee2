package story

import (
	"fmt"
	"slices"
	"strings"
)

// untagged has the commits of the releases that have no tag. A build of one reports a pseudo-version, like that of the
// commits before it.
var untagged = map[string]string{"304ab9ee": "v0.7.0", "e50208ca": "v0.8.0"}

// A buildInfo is what "bulkhead version" reports.
type buildInfo struct{ Version, Commit string }

// lacks reports whether a build may lack the corrections of a release.
func (b buildInfo) lacks(release string) bool {
	version := b.Version
	for commit, name := range untagged {
		if strings.HasPrefix(b.Commit, commit) {
			version = name
		}
	}

	order := slices.Compare(numbersOf(version), numbersOf(release))
	isPrerelease := strings.Contains(version, "-")
	return order < 0 || order == 0 && isPrerelease
}

func numbersOf(version string) []int {
	n := make([]int, 3)
	_, _ = fmt.Sscanf(version, "v%d.%d.%d", &n[0], &n[1], &n[2]) // the first releases report no version
	return n
}

// correctionsAfter returns the corrections that a build lacks.
func correctionsAfter(b buildInfo) []*correction {
	return filter(corrections, func(c *correction) bool { return b.lacks(c.since) })
}
