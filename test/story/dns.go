package story

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
)

// The outside hosts that have names. The last begins like the name of a service.
var outsideNames = []string{"api.pay.example", aliasName, "db.vendor.example"}

// aliasName is a CNAME, whose target changes when it moves.
const aliasName = "www.assets.example"

// localNames exist in a cluster and in a Compose project. Nobody calls their address.
var localNames = []string{"db.shop.svc.cluster.local", "db"}

// A zone has the records of the outside and local names. It is safe for concurrent use.
type zone struct {
	family family

	mu    sync.Mutex
	moves map[string]int
}

// move gives a name another address.
func (z *zone) move(name string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.moves[name] = (z.moves[name] + 1) % 20
}

// resolve returns the address of a name, which is invalid if there is none, and the name that has the record.
func (z *zone) resolve(name string) (addr netip.Addr, canonical string) {
	z.mu.Lock()
	defer z.mu.Unlock()

	canonical = name
	if target := fmt.Sprintf("edge%d.cdn.example", z.moves[aliasName]); name == aliasName || name == target {
		name, canonical = aliasName, target
	}
	if i := slices.Index(outsideNames, name); i >= 0 {
		addr = netip.MustParseAddr(fmt.Sprintf(z.family.named, 130+20*i+z.moves[name]))
	}
	if slices.Contains(localNames, name) {
		addr = netip.MustParseAddr(fmt.Sprintf(z.family.services, 250))
	}
	return addr, canonical
}

// serve answers queries at an address of a namespace, until that is closed.
func (z *zone) serve(s *space, addr netip.AddrPort) {
	conn := listenUDP(s, addr)
	go func() {
		buffer := make([]byte, 1500)
		for {
			n, client, err := conn.ReadFromUDPAddrPort(buffer)
			if err != nil {
				return
			}
			if answer, err := z.answer(buffer[:n]); err == nil {
				_, _ = conn.WriteToUDPAddrPort(answer, client) // policy may deny it
			}
		}
	}()
}

func (z *zone) answer(query []byte) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil {
		return nil, err
	}
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	asked := m.Questions[0].Name
	add := func(name dnsmessage.Name, body dnsmessage.ResourceBody) {
		header := dnsmessage.ResourceHeader{Name: name, Class: dnsmessage.ClassINET, TTL: 3600}
		m.Answers = append(m.Answers, dnsmessage.Resource{Header: header, Body: body})
	}

	addr, canonical := z.resolve(strings.TrimSuffix(asked.String(), "."))
	owner := dnsmessage.MustNewName(canonical + ".")
	if owner.String() != asked.String() {
		add(asked, &dnsmessage.CNAMEResource{CNAME: owner})
	}
	switch {
	case addr.Is4():
		add(owner, &dnsmessage.AResource{A: addr.As4()})
	case addr.Is6():
		add(owner, &dnsmessage.AAAAResource{AAAA: addr.As16()})
	default:
		m.RCode = dnsmessage.RCodeNameError
	}
	return m.Pack()
}

// query returns a query for the address of a name. It has a DNS cookie unless that is empty.
func (z *zone) query(name string, cookie []byte) []byte {
	question := dnsmessage.Question{Name: dnsmessage.MustNewName(name + "."), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}
	if z.family == ipv6 {
		question.Type = dnsmessage.TypeAAAA
	}
	m := dnsmessage.Message{Header: dnsmessage.Header{ID: uint16(rand.Uint32()), RecursionDesired: true}, Questions: []dnsmessage.Question{question}}
	if len(cookie) > 0 {
		const optionCookie = 10 // RFC 7873
		var header dnsmessage.ResourceHeader
		must(header.SetEDNS0(1232, dnsmessage.RCodeSuccess, false))
		m.Additionals = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.OPTResource{Options: []dnsmessage.Option{{Code: optionCookie, Data: cookie}}}}}
	}

	packed, err := m.Pack()
	must(err)
	return packed
}

// hasRecords reports whether a response has an answer.
func hasRecords(response []byte) bool {
	var m dnsmessage.Message
	return m.Unpack(response) == nil && len(m.Answers) > 0
}
