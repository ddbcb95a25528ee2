package firewall

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Read tells of masqueraded connections since the last Read, as the workload's namespace would if it saw the
// client. whose names the workload of an address.
func (m *Masquerade) Read(whose func(netip.Addr) string) ([]flow.Record, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.on {
		return nil, nil
	}
	var out []flow.Record
	for _, s := range families {
		for _, name := range []string{"passed", "refused"} {
			now := map[string]uint64{}
			set := m.table.Set(name + s.digit())
			err := eachElement(m.sock, m.table, set, func(key string, packets uint64) {
				now[key] = packets
				before, known := m.last[set.Name][key]
				if packets > before || !known {
					if !known || before > packets {
						before = 0
					}
					out = append(out, s.masqueradedRecord(key, name == "refused", known, packets-before, whose))
				}
			})
			if err != nil {
				return nil, fmt.Errorf("read who is masqueraded: %w", err)
			}
			m.last[set.Name] = now
		}
	}
	return out, nil
}

func (s ruleFamily) masqueradedRecord(key string, refused, known bool, count uint64, whose func(netip.Addr) string) flow.Record {
	n := s.addrPart().Padded()
	server, _ := netip.AddrFromSlice([]byte(key[:n]))
	client, _ := netip.AddrFromSlice([]byte(key[n+8 : n+8+n]))
	r := flow.Record{Time: time.Now(), Workload: whose(server), Sensor: flow.InNamespace, Event: flow.NewConnection, Direction: policy.Ingress, Verdict: policy.Allow,
		Client: client, Server: server, Protocol: identity.Protocol(key[n]), Port: uint16(key[n+4])<<8 | uint16(key[n+5]), Count: count}
	if r.Protocol.IsICMP() {
		r.Port >>= 8
	}
	if known {
		r.Event = flow.Usage
	}
	if refused {
		r.Event, r.Verdict = flow.Denied, policy.Deny
	}
	return r
}

// Hides says whether a connection that a workload saw from the node was masqueraded: the node passed it on for
// somebody else, of whom Read tells.
func (m *Masquerade) Hides(r flow.Record) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.on {
		return false
	}
	s := families[0]
	if r.Server.Is6() {
		s = families[1]
	}
	var p packing
	p.addr(r.Server)
	p.proto(uint8(r.Protocol))
	p.port(r.Port)
	if r.ClientPort == 0 { // read back from a set: what is known is the port that was asked
		for key := range m.last["passed"+s.digit()] {
			if strings.HasPrefix(key, string(p.buf)) {
				return true
			}
		}
		return false
	}
	p.port(r.ClientPort)
	found, err := m.sock.Get(unix.NFT_MSG_GETSETELEM, FamilyINet, "set "+portsSet, func(a *nft.Attrs) {
		a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, m.table.Name)
		a.Name(unix.NFTA_SET_ELEM_LIST_SET, portsSet+s.digit())
		a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() {
			a.Nest(unix.NFTA_LIST_ELEM, func() {
				a.Nest(unix.NFTA_SET_ELEM_KEY, func() { a.Bytes(unix.NFTA_DATA_VALUE, p.buf) })
			})
		})
	}, func(Family, []byte) {})
	return found && err == nil
}

// eachElement calls f for each element of a set in one of our tables. packets is zero if the set has no counters.
func eachElement(s *nft.Socket, t *Table, set *Set, f func(key string, packets uint64)) error {
	s.IgnoreInterrupted = true // concurrent transactions change other tables
	defer func() { s.IgnoreInterrupted = false }()
	return s.Dump(unix.NFT_MSG_GETSETELEM, t.Family, "elements of set "+set.Name, func(a *nft.Attrs) {
		a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name)
		a.Name(unix.NFTA_SET_ELEM_LIST_SET, set.Name)
	}, func(_ Family, at []byte) {
		for _, e := range netlink.Attributes(nft.Find(at, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
			key := nft.Find(nft.Find(e, unix.NFTA_SET_ELEM_KEY), unix.NFTA_DATA_VALUE)
			counter, ok := flowlog.ParseExpression(nft.Find(e, unix.NFTA_SET_ELEM_EXPR))
			if len(key) == set.Key.Size() && (ok || !set.Counted) {
				f(string(key), counter.Packets)
			}
		}
	})
}
