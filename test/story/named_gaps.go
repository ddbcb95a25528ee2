package story

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Where Kubernetes has no safe order of writes, a command warns of each gap. The laws read those warnings as a user would.
var (
	callGap   = regexp.MustCompile(`written, (.+) → (.+?) \((.+)\) (and other calls )?can (?:pass|be denied)$`)
	lookupGap = regexp.MustCompile(`written, lookups of \S+ by (.+) can (?:pass|be denied)$`)
	portRange = regexp.MustCompile(`\b(TCP|UDP)(?:/(\d+)(?:-(\d+))?)?`)
)

// isNamedGap reports whether the preview of a command has warned that a call can pass for a moment, or be denied.
func (k *checker) isNamedGap(t *turn, x call, passes bool) bool {
	return t.command != nil && t.command.preview != nil && slices.ContainsFunc(t.command.preview.Order.Gaps, func(warning string) bool {
		return strings.HasSuffix(warning, "can pass") == passes && k.gapCovers(warning, x)
	})
}

func (w *world) gapCovers(warning string, x call) bool {
	if m := lookupGap.FindStringSubmatch(warning); m != nil {
		return isName(x.server) && w.includes(m[1], "", x.client)
	}
	m := callGap.FindStringSubmatch(warning)
	if m == nil {
		return false
	}

	isClient, isServer := w.includes(m[1], "", x.client), w.includes(m[2], "", x.server)
	if hasOthers := m[4] != ""; hasOthers { // which share an end with the named one
		return isClient || isServer
	}
	isItsQuery := isName(x.server) && listsPort(m[3], "UDP", dnsPort)
	return isClient && (isItsQuery || isServer && listsPort(m[3], x.protocol(), x.port))
}

// listsPort reports whether a text such as "TCP/80, UDP/50-60" or "everything but TCP/22" includes a port.
func listsPort(text, protocol string, port int) bool {
	listed := slices.ContainsFunc(portRange.FindAllStringSubmatch(text, -1), func(m []string) bool {
		first, _ := strconv.Atoi(m[2])
		last, _ := strconv.Atoi(m[3])
		return m[1] == protocol && (m[2] == "" || first <= port && port <= max(first, last))
	})
	return listed != strings.HasPrefix(text, "everything")
}
