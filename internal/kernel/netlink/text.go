package netlink

import (
	"bytes"
	"strings"
)

// Text shortens an untrusted name and makes it safe for logs and terminals.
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
