package flow

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// Limits for one response. Records beyond them are ignored.
const (
	answerRecords = 512 // records in the answer section
	answerAddrs   = 256 // addresses
	maxAliases    = 16  // aliases of the queried name
)

// Answer holds the addresses that one DNS message gives for the queried name. It has no addresses
// or targets if the message is a query or an error, or has no records for that name.
type Answer struct {
	// Names is the queried name followed by its chain of CNAME targets, in lower case and without the final dot.
	Names   []string
	Addrs   []AnswerAddr
	Targets []AnswerTarget

	hints bool // the query was for SVCB or HTTPS records
}

// AnswerAddr is one address with its owner name and TTL.
type AnswerAddr struct {
	Addr  netip.Addr    // never an IPv4-mapped IPv6 address
	Owner int           // index in Answer.Names of the name that owns the record; the earlier names are its aliases
	TTL   time.Duration // the minimum TTL along the CNAME chain from the queried name
}

// ReadAnswer parses a DNS message (RFC 1035, 4.1). It returns the addresses of the queried name and its CNAME targets
// from A and AAAA records (RFC 3596) and from the hints of SVCB and HTTPS records (RFC 9460, 7.3). It ignores records
// of other names and all sections but the answer.
//
// If the message is truncated or malformed, it returns an error together with the records read so far.
func ReadAnswer(message []byte) (Answer, error) {
	var p dnsmessage.Parser
	head, err := p.Start(message)
	if err != nil {
		return Answer{}, fmt.Errorf("DNS header: %w", err)
	}
	if !head.Response || head.OpCode != 0 || head.RCode != dnsmessage.RCodeSuccess {
		return Answer{}, nil
	}
	question, err := p.Question()
	if err != nil {
		return Answer{}, fmt.Errorf("DNS question: %w", err)
	}
	// "QDCOUNT … MUST NOT be greater than 1" (RFC 9619, 4)
	if _, err := p.Question(); !errors.Is(err, dnsmessage.ErrSectionDone) {
		return Answer{}, errors.New("DNS question: more than one")
	}
	name, ok := hostName(question.Name)
	if !ok || question.Class != dnsmessage.ClassINET {
		return Answer{}, nil
	}
	r := answerRecordSet{aliases: map[string]alias{}}
	err = r.read(&p)
	a := r.resolve(name)
	a.hints = question.Type == dnsmessage.TypeSVCB || question.Type == dnsmessage.TypeHTTPS
	return a, err
}

// hostName returns a name in lower case without its final dot. It returns false for an invalid host name, which
// policies cannot match and which is unsafe to display.
func hostName(n dnsmessage.Name) (string, bool) {
	b := n.Data[:n.Length]
	if len(b) < 2 || b[len(b)-1] != '.' { // the root has no addresses
		return "", false
	}
	b = b[:len(b)-1]
	var out strings.Builder
	out.Grow(len(b))
	for _, c := range b {
		switch {
		case 'A' <= c && c <= 'Z':
			c += 'a' - 'A'
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9', c == '-', c == '_', c == '.': // valid as it is
		default:
			return "", false
		}
		out.WriteByte(c)
	}
	return out.String(), true
}

// answerRecordSet collects the relevant records of an answer section, which may come in any order.
type answerRecordSet struct {
	aliases map[string]alias
	targets []ownedTarget
	addrs   []ownedAddr
}

type alias struct {
	to  string
	ttl time.Duration
}

type ownedTarget struct {
	owner string
	alias
}

type ownedAddr struct {
	owner string
	addr  netip.Addr
	ttl   time.Duration
}

func (r *answerRecordSet) read(p *dnsmessage.Parser) error {
	for range answerRecords {
		head, err := p.AnswerHeader()
		if errors.Is(err, dnsmessage.ErrSectionDone) {
			return nil
		}
		if err == nil {
			err = r.record(p, head)
		}
		if err != nil {
			return fmt.Errorf("DNS answer: %w", err)
		}
	}
	return nil
}

// record reads the body of one record.
func (r *answerRecordSet) record(p *dnsmessage.Parser, head dnsmessage.ResourceHeader) error {
	owner, ok := hostName(head.Name)
	if !ok || head.Class != dnsmessage.ClassINET {
		return p.SkipAnswer()
	}
	ttl := answerTTL(head.TTL)
	switch head.Type {
	case dnsmessage.TypeA:
		a, err := p.AResource()
		if err == nil {
			r.add(owner, netip.AddrFrom4(a.A), ttl)
		}
		return err
	case dnsmessage.TypeAAAA:
		a, err := p.AAAAResource()
		if err == nil {
			r.add(owner, netip.AddrFrom16(a.AAAA).Unmap(), ttl)
		}
		return err
	case dnsmessage.TypeCNAME:
		c, err := p.CNAMEResource()
		if to, ok := hostName(c.CNAME); ok && err == nil {
			r.aliases[owner] = alias{to, ttl}
		}
		return err
	case dnsmessage.TypeSVCB:
		s, err := p.SVCBResource()
		if err == nil {
			r.addServiceBinding(owner, &s, ttl)
		}
		return err
	case dnsmessage.TypeHTTPS:
		s, err := p.HTTPSResource()
		if err == nil {
			r.addServiceBinding(owner, &s.SVCBResource, ttl)
		}
		return err
	}
	return p.SkipAnswer()
}

func (r *answerRecordSet) add(owner string, a netip.Addr, ttl time.Duration) {
	if len(r.addrs) < answerAddrs {
		r.addrs = append(r.addrs, ownedAddr{owner, a, ttl})
	}
}

// addServiceBinding adds the address hints and the target of an SVCB or HTTPS record. Hints count
// as addresses of the record's owner, never of its target, because the author of a record has no
// authority over another name.
func (r *answerRecordSet) addServiceBinding(owner string, s *dnsmessage.SVCBResource, ttl time.Duration) {
	if to, ok := hostName(s.Target); ok && to != owner && len(r.targets) < maxAliases { // the target "." means the owner itself
		r.targets = append(r.targets, ownedTarget{owner, alias{to, ttl}})
	}
	v4, _ := s.GetParam(dnsmessage.SVCParamIPv4Hint)
	for ; len(v4) >= 4; v4 = v4[4:] {
		r.add(owner, netip.AddrFrom4([4]byte(v4)), ttl)
	}
	v6, _ := s.GetParam(dnsmessage.SVCParamIPv6Hint)
	for ; len(v6) >= 16; v6 = v6[16:] {
		r.add(owner, netip.AddrFrom16([16]byte(v6)).Unmap(), ttl)
	}
}

// answerTTL converts a TTL in seconds. A TTL with the most significant bit set counts as zero (RFC
// 2181, 8).
func answerTTL(seconds uint32) time.Duration {
	if seconds >= 1<<31 {
		return 0
	}
	return time.Duration(seconds) * time.Second
}

// resolve follows the aliases from the queried name and collects their addresses.
func (r *answerRecordSet) resolve(queried string) Answer {
	out := Answer{Names: []string{queried}}
	position := map[string]int{queried: 0}
	ttls := []time.Duration{math.MaxInt64} // the minimum TTL along the chain up to each name
	for len(out.Names) <= maxAliases {
		last := len(out.Names) - 1
		next, ok := r.aliases[out.Names[last]]
		_, loops := position[next.to]
		if !ok || loops {
			break
		}
		position[next.to] = last + 1
		out.Names = append(out.Names, next.to)
		ttls = append(ttls, min(ttls[last], next.ttl))
	}
	for _, a := range r.addrs {
		if i, ok := position[a.owner]; ok {
			out.Addrs = append(out.Addrs, AnswerAddr{a.addr, i, min(ttls[i], a.ttl)})
		}
	}
	for _, t := range r.targets {
		if i, ok := position[t.owner]; ok {
			out.Targets = append(out.Targets, AnswerTarget{t.to, i, min(ttls[i], t.ttl)})
		}
	}
	if len(out.Addrs)+len(out.Targets) == 0 {
		return Answer{}
	}
	return out
}
