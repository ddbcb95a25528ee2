package apirow

import (
	"fmt"
	"regexp"
)

var (
	// interfaceWarning matches a warning about the interfaces of one workload, with the name of its node if it has one.
	interfaceWarning = regexp.MustCompile(`^(?:\S+: )?(\S+/\S+): (interface .*)$`)
	grouped          = regexp.MustCompile(`^\d+ workloads, such as \S+: interface `)
	hostEnd          = regexp.MustCompile(` on \S+ takes its frames`)
)

// IsInterfaceWarning reports whether a warning of a status is about the interfaces of workloads.
func IsInterfaceWarning(text string) bool {
	return interfaceWarning.MatchString(text) || grouped.MatchString(text)
}

// Cause removes the name of the host's interface from the reason for a missing guard, so that workloads can share it.
func Cause(text string) string {
	return hostEnd.ReplaceAllString(text, " on the host's end takes its frames")
}

// GroupWarnings replaces the warnings about interfaces that have the same cause by one with a count.
func GroupWarnings(warnings []string) (out []string) {
	type group struct {
		index, count int
		example      string
	}
	groups := map[string]*group{}
	for _, text := range warnings {
		m := interfaceWarning.FindStringSubmatch(text)
		if m == nil {
			out = append(out, text)
			continue
		}
		cause := Cause(m[2])
		g := groups[cause]
		if g == nil {
			groups[cause], out = &group{len(out), 1, m[1]}, append(out, text)
			continue
		}
		g.count++
		out[g.index] = fmt.Sprintf("%d workloads, such as %s: %s", g.count, g.example, cause)
	}
	return out
}
