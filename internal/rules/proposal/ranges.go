package proposal

import (
	"strconv"
	"strings"
)

// IsAboutRange reports whether any range of ports is an answer to the question with an ID.
func IsAboutRange(id string) bool {
	kind := ParseID(id).Kind
	return kind == Ports || kind == RemotePorts
}

// Range returns the ports of an answer such as 10000-20000. ok is false for any other answer.
func Range(choice string) (first, last uint16, ok bool) {
	from, to, _ := strings.Cut(choice, "-")
	low, lowErr := strconv.ParseUint(from, 10, 16)
	high, highErr := strconv.ParseUint(to, 10, 16)
	if lowErr != nil || highErr != nil || low == 0 || low >= high {
		return 0, 0, false
	}
	return uint16(low), uint16(high), true
}
