// Package nearest suggests the closest known name for a misspelled one.
package nearest

import (
	"strings"

	"github.com/agext/levenshtein"
)

// Name gives the known name, "name" or "namespace/name", that is most like the one given, or "" where none is.
// The same name in another namespace is nearer than another name.
func Name(name string, known []string) (best string) {
	namespace, last := split(name)
	most := 2*min(len(last)/2, 3) + 1
	for _, k := range known {
		space, l := split(k)
		far := 2 * levenshtein.Distance(last, l, nil)
		if space != namespace {
			far++
		}
		if far < most || far == most && (best == "" || k < best) {
			best, most = k, far
		}
	}
	return best
}

func split(name string) (namespace, last string) {
	if space, l, found := strings.Cut(name, "/"); found {
		return space, l
	}
	return "", name
}

// Hint asks whether the nearest name was meant; where none is like it, it is otherwise.
func Hint(name string, known []string, otherwise string) string {
	if like := Name(name, known); like != "" {
		return "did you mean " + like + "?"
	}
	return otherwise
}
