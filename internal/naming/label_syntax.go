package naming

import "strings"

// The CNI plugin links no package of Kubernetes, so this file repeats the syntax of its labels.

const (
	maxLabelName   = 63
	maxLabelPrefix = 253

	lowerAndDigits = "abcdefghijklmnopqrstuvwxyz0123456789"
	alphanumerics  = lowerAndDigits + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

// Selectable reports whether a value is valid in a selector and not empty.
func Selectable(value string) bool {
	return len(value) <= maxLabelName && isWord(value, alphanumerics, "-_.")
}

// isLabelKey reports whether a key is a name, optionally after a DNS subdomain and a slash.
func isLabelKey(key string) bool {
	prefix, name, hasPrefix := strings.Cut(key, "/")
	if !hasPrefix {
		return Selectable(key)
	}
	for label := range strings.SplitSeq(prefix, ".") {
		if !isWord(label, lowerAndDigits, "-") {
			return false
		}
	}
	return len(prefix) <= maxLabelPrefix && Selectable(name)
}

// isWord reports whether a text consists of some characters, with only separators between them.
func isWord(text, characters, separators string) bool {
	return text != "" && strings.Trim(text, separators) == text && strings.Trim(text, characters+separators) == ""
}
