package naming

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// maxLabelValue is the maximum length of a label's value in Kubernetes, in bytes.
const maxLabelValue = 63

// LabelValue returns the value of a derived label for the name of a service or service account. That is the name itself
// if it is a valid label value. Otherwise it is the valid beginning of the name, followed by a hash of the whole.
func LabelValue(name string) string {
	if name == "" {
		return ""
	}
	valid := validPrefixLen(name)
	if valid == len(name) && valid <= maxLabelValue && isAlphanumeric(name[valid-1]) {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	suffix := fmt.Sprintf("-%x", sum[:6])
	prefix := name[:min(valid, maxLabelValue-len(suffix))]
	return strings.TrimPrefix(prefix+suffix, "-") // the prefix may be empty, and a value must not begin with a hyphen
}

// validPrefixLen returns the number of leading bytes of a name that a label value may begin with.
func validPrefixLen(name string) int {
	for i := range len(name) {
		if isAlphanumeric(name[i]) {
			continue
		}
		if i == 0 || strings.IndexByte("-_.", name[i]) < 0 {
			return i
		}
	}
	return len(name)
}

func isAlphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}
