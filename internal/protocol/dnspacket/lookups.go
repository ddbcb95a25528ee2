package dnspacket

import (
	"bytes"
	"math"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Limits of one response.
const (
	maxRecords = 512
	maxChain   = 16 // CNAME records in a row
)

// Lookup is the result of a query.
type Lookup struct {
	Name    string
	Exists  bool     // the response is not NXDOMAIN
	Targets []Target // the names that the client may look up next
}

// Target is a name to which the queried name leads by CNAME records, or by those and an SRV record.
type Target struct {
	Name string
	TTL  time.Duration // the least of these records
	SRV  bool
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
	if l.Exists && p.SkipAllQuestions() == nil {
		l.Targets = follow(l.Name, readTargets(&p))
	}
	return l, l.Exists || head.RCode == dnsmessage.RCodeNameError
}

// readTargets returns the CNAME and SRV records of the answer section by their owners, up to the first error.
func readTargets(p *dnsmessage.Parser) (byOwner map[string][]Target) {
	for range maxRecords {
		head, err := p.AnswerHeader()
		if err != nil {
			break
		}
		var to dnsmessage.Name
		switch head.Type {
		case dnsmessage.TypeCNAME:
			r, _ := p.CNAMEResource() // after an error the name is empty
			to = r.CNAME
		case dnsmessage.TypeSRV:
			r, _ := p.SRVResource()
			to = r.Target
		default:
			_ = p.SkipAnswer()
		}
		if name := printable(to); IsPlainName(name) {
			if byOwner == nil {
				byOwner = map[string][]Target{}
			}
			owner, ttl := printable(head.Name), time.Duration(max(0, int32(head.TTL)))*time.Second // RFC 2181, 8
			byOwner[owner] = append(byOwner[owner], Target{name, ttl, head.Type == dnsmessage.TypeSRV})
		}
	}
	return byOwner
}

// follow returns the targets to which a name leads. Records of other names are ignored.
func follow(name string, byOwner map[string][]Target) (out []Target) {
	ttl := time.Duration(math.MaxInt64)
	for range maxChain {
		records := byOwner[name]
		delete(byOwner, name) // ends a loop
		for _, t := range records {
			t.TTL = min(t.TTL, ttl)
			out = append(out, t)
			if !t.SRV {
				name, ttl = t.Name, t.TTL
				break
			}
		}
	}
	return out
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
