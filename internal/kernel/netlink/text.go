package netlink

import (
	"bytes"
	"strings"
)

// Text is a name that somebody else chose, safe for logs and terminals, and short.
func Text(b []byte) string {
	const longest = 64
	b, _, _ = bytes.Cut(b, []byte{0})
	s := strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, string(b))
	if len(s) > longest {
		s = s[:longest] + "..."
	}
	return s
}
