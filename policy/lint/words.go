package lint

import (
	"strings"
	"unicode"

	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// firstFew formats the first few names as a list.
func firstFew(names []string) string { return count.List(names, 4) }

// oneLetter reports whether two words differ by one changed, omitted, inserted or swapped letter. A different digit or
// a final s does not count, because such words usually name different things.
func oneLetter(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	if len(b)-len(a) > 1 || a == b || len(a) < 4 {
		return false
	}
	i := 0
	for i < len(a) && a[i] == b[i] {
		i++
	}
	var differing string
	switch {
	case len(a) < len(b): // inserted
		plural := i == len(a) && b[i] == 's'
		if plural || a[i:] != b[i+1:] {
			return false
		}
		differing = b[i : i+1]
	case a[i+1:] == b[i+1:]: // changed
		differing = a[i:i+1] + b[i:i+1]
	case i+1 < len(a) && a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]: // swapped
		differing = a[i : i+2]
	default:
		return false
	}
	return !strings.ContainsFunc(differing, func(r rune) bool { return !unicode.IsLetter(r) && r != '-' && r != '_' })
}
