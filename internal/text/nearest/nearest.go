// Package nearest suggests the closest known name for a misspelled one.
package nearest

import (
	"strings"

	"github.com/agext/levenshtein"
)

// Name returns the known name that is most similar to name, or "" if none is similar. Names have the form "name" or
// "namespace/name". The same name in another namespace is closer than a different name.
func Name(name string, known []string) (best string) {
	namespace, last := split(name)
	limit := 2*min(len(last)/2, 3) + 1
	for _, k := range known {
		space, l := split(k)
		distance := 2 * levenshtein.Distance(last, l, nil)
		if space != namespace {
			distance++
		}
		if distance < limit || distance == limit && (best == "" || k < best) {
			best = k
			limit = distance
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

// Hint returns "did you mean NAME?" with the result of [Name], or otherwise if no name is similar.
func Hint(name string, known []string, otherwise string) string {
	if like := Name(name, known); like != "" {
		return "did you mean " + like + "?"
	}
	return otherwise
}
