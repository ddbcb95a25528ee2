package manifest

import (
	"fmt"
	"strings"
)

// Names gives names to the objects that have only a generateName. It counts them by kind, namespace and prefix.
type Names map[[3]string]int

// Generate returns the prefix itself for its first object. Each further object is a different one, and gets a suffix
// like that of the API server.
func (n Names) Generate(kind, namespace, prefix string) string {
	name := strings.TrimRight(prefix, "-")
	if name == "" {
		return ""
	}
	key := [3]string{kind, namespace, name}
	if n[key]++; n[key] > 1 {
		return fmt.Sprintf("%s-%05d", name, n[key])
	}
	return name
}
