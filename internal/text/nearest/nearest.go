// Package nearest suggests the closest known name for a misspelled one.
package nearest

import (
	"strings"

	"github.com/agext/levenshtein"
)

// Name returns the known name that is most similar to name, or "" if none is similar. Names have the form "name" or
// "namespace/name". The same name in another namespace is closer than a different name.
func Name(name string, known []string) (best string) {
	namespace, base := split(name)
	// Each edit of the name adds 2 to the distance, and a different namespace adds 1.
	maxEdits := min(len(base)/2, 3)
	limit := 2*maxEdits + 1
	for _, candidate := range known {
		candidateNamespace, candidateBase := split(candidate)
		distance := 2 * levenshtein.Distance(base, candidateBase, nil)
		if candidateNamespace != namespace {
			distance++
		}
		winsTie := distance == limit && (best == "" || candidate < best)
		if distance < limit || winsTie {
			best = candidate
			limit = distance
		}
	}
	return best
}

func split(name string) (namespace, base string) {
	if namespace, base, found := strings.Cut(name, "/"); found {
		return namespace, base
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
