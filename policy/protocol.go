package policy

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// nativeProtocol is an IP protocol, written as a name or a number.
type nativeProtocol identity.Protocol

// hasName reports whether a protocol has a name, such as GRE, and not only a number.
func hasName(p identity.Protocol) bool { return p.Name() != strconv.Itoa(int(p)) }

func (p *nativeProtocol) UnmarshalJSON(data []byte) error {
	text := string(data) // if data is a JSON string, the next line replaces text with its content
	quoted := json.Unmarshal(data, &text) == nil
	parsed, err := identity.ParseProtocol(text)
	isExactName := err == nil && hasName(parsed) && parsed.Name() == text
	if isExactName || (err == nil && !quoted) {
		*p = nativeProtocol(parsed)
		return nil
	}
	var names []string
	for known := identity.Protocol(255); known > 0; known-- {
		if hasName(known) {
			names = append(names, known.Name())
		}
	}
	return fmt.Errorf("protocol %q: want TCP, UDP, SCTP, ICMP, ICMPv6, a name such as GRE or ESP, "+
		"or an unquoted number from 1 to 255%s", shorten(text), didYouMean(text, names))
}
