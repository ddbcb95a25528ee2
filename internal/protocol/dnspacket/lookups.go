package dnspacket

import (
	"bytes"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Lookup is the result of a query.
type Lookup struct {
	Name    string
	Exists  bool     // the response is not NXDOMAIN
	Targets []string // the hosts of its SRV records, any of which the client may look up next
}

// ReadLookup parses a response. It returns false if that does not show whether the name exists.
func ReadLookup(response []byte) (l Lookup, ok bool) {
	var p dnsmessage.Parser
	head, err := p.Start(response)
	if err != nil || !head.Response {
		return l, false
	}
	q, err := p.Question()
	if err != nil {
		return l, false
	}
	l = Lookup{Name: printable(q.Name), Exists: head.RCode == dnsmessage.RCodeSuccess}
	if q.Type == dnsmessage.TypeSRV && p.SkipAllQuestions() == nil {
		for r, err := p.Answer(); err == nil; r, err = p.Answer() {
			if srv, ok := r.Body.(*dnsmessage.SRVResource); ok {
				l.Targets = append(l.Targets, printable(srv.Target))
			}
		}
	}
	return l, l.Exists || head.RCode == dnsmessage.RCodeNameError
}

// QueriedNames returns the names of the complete queries at the start of a datagram or segment.
func QueriedNames(p packet.Packet) (names []string) {
	messages := [][]byte{p.Payload}
	if p.Protocol == identity.TCP {
		messages = (&stream{buf: p.Payload}).messages()
	}
	for _, m := range messages {
		var parser dnsmessage.Parser
		if _, err := parser.Start(m); err != nil {
			break
		}
		if q, err := parser.Question(); err == nil {
			names = append(names, printable(q.Name))
		}
	}
	return names
}

// unprintable replaces the bytes of a name that no policy can contain.
const unprintable = '%'

// IsPlainName reports whether a name from this package can be written into a policy.
func IsPlainName(name string) bool { return name != "" && !strings.ContainsRune(name, unprintable) }

// printable returns a name in lower case and without its final dot. The root is "".
func printable(n dnsmessage.Name) string {
	b := bytes.TrimSuffix(n.Data[:n.Length], []byte("."))
	for i, c := range b {
		switch {
		case 'A' <= c && c <= 'Z':
			b[i] += 'a' - 'A'
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9', c == '-', c == '_', c == '.':
		default:
			b[i] = unprintable
		}
	}
	return string(b)
}
