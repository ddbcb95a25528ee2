package nodefilter

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Sets that count connections, by server . protocol . port . client. Each name is followed by 4 or 6.
const (
	passedSet  = "passed"
	refusedSet = "refused"
)

// recordSets returns a set whose elements count packets, and its spare set.
func recordSets(name string, key nft.Key, comment string) []*nft.Set {
	return ruleset.WithSpare(&nft.Set{
		Name:    name,
		Key:     key,
		Dynamic: true,
		Size:    nftnames.DeniedSize,
		Timeout: nftnames.SeenTime,
		Counted: true,
		Comment: comment,
	})
}

// countIn adds the rules that count the packets matching given in a set of recordSets. They have no verdict, because a
// failed insertion ends its rule.
func countIn(c *nft.Chain, set string, key ruleset.Lookup, given ...nft.Clause) {
	addRule(c, given, key.Refresh(set, 0))
	addRule(c, given, key.AddIfNotIn(set, nftnames.SpareSet(set)))
}

// countingChain returns a chain that counts every packet in a set of recordSets, and then applies a verdict.
func countingChain(name, set string, key ruleset.Lookup, verdict nft.Clause) *nft.Chain {
	c := &nft.Chain{Name: name}
	countIn(c, set, key)
	c.Add("", verdict)
	return c
}

// flowKey is server . protocol . port . client.
func flowKey(s ruleset.Family) nft.Key {
	return nft.Key{s.AddrPart(), nft.InetProto, nft.InetService, s.AddrPart()}
}

// clientRecordSets returns passedSet and refusedSet.
func clientRecordSets(s ruleset.Family) []*nft.Set {
	const comment = "server . protocol . port . client"
	return append(recordSets(passedSet+s.Digit(), flowKey(s), comment), recordSets(refusedSet+s.Digit(), flowKey(s), comment)...)
}

// counters has the packet counts of a table at the latest reading.
type counters map[element]uint64

// hit is an element whose counter has increased since the previous reading.
type hit struct {
	set     *nft.Set
	key     string
	packets uint64 // since the previous reading
	known   bool   // the previous reading had the element
}

// read calls f for each element of the table's recordSets that matched a packet since the last call.
func (c *counters) read(k kernel, t *nft.Table, f func(hit)) error {
	now := counters{}
	for _, s := range t.Sets {
		if !ruleset.OnlyReports(s) {
			continue
		}
		err := k.eachElement(t, s, func(key string, packets uint64) {
			if !s.Counted {
				packets = 1 // an element of a spare set stands for the packet that added it
			}
			e := element{s.Name, nft.Element{Key: key}}
			before, known := (*c)[e]
			now[e] = packets
			if packets < before {
				before = 0 // the element expired and was added again
			}
			if packets > before {
				f(hit{s, key, packets - before, known})
			}
		})
		if err != nil {
			return err
		}
	}
	*c = now
	return nil
}

// firstAddr returns the address with which the key of an element begins.
func firstAddr(s *nft.Set, e nft.Element) netip.Addr {
	a, _ := netip.AddrFromSlice([]byte(e.Key[:s.Key[0].Padded()]))
	return a
}

// decodeFlow decodes a key of the type flowKey.
func decodeFlow(key string) flow.Record {
	b := []byte(key)
	n := (len(key) - 8) / 2 // the size of an address; the protocol and the port take four bytes each
	r := flow.Record{Protocol: identity.Protocol(b[n]), Port: binary.BigEndian.Uint16(b[n+4:])}
	r.Server, _ = netip.AddrFromSlice(b[:n])
	r.Client, _ = netip.AddrFromSlice(b[n+8:])
	if r.Protocol.IsICMP() {
		r.Port >>= 8 // the type, without the code
	}
	return r
}

// ingressRecord completes the record of a hit in passedSet or refusedSet, as the workload's namespace would report it.
func (w *workload) ingressRecord(r flow.Record, h hit) flow.Record {
	r.Time = time.Now()
	r.Workload = w.id
	r.Count = h.packets
	r.Sensor = flow.InNamespace
	r.Direction = policy.Ingress
	r.Event = flow.NewConnection
	r.Verdict = policy.Allow
	refused := strings.HasPrefix(h.set.Name, refusedSet)
	switch {
	case refused && w.ingress.Spec.Mode == policy.Enforce:
		r.Event = flow.Denied
		r.Verdict = policy.Deny
	case refused:
		r.Verdict = policy.Alert
	case h.known:
		r.Event = flow.Usage
	}
	return r
}

// containerRecord is like ingressRecord for the table of host-network containers, which counts segments and not connections.
func (w *workload) containerRecord(r flow.Record, h hit) flow.Record {
	r = w.ingressRecord(r, h)
	r.InContainer = true
	r.Count = 1
	if r.Verdict == policy.Allow && w.access.Mode == policy.AlertMode {
		r.Verdict = policy.Alert
	}
	return r
}

// Read returns the connections that the tables recorded since the last call. Egress records have no Workload. After an
// error it still returns the records of the other tables.
func (f *Filter) Read() (records []flow.Record, err error) {
	f.mu.Lock()
	defer f.unlock()
	addClient := func(h hit, masqueraded bool) {
		r := decodeFlow(h.key)
		r.Masqueraded = masqueraded
		if w := f.workloads.receiver(r.Server); w != nil {
			records = append(records, w.ingressRecord(r, h))
		}
	}
	addContainer := func(h hit) {
		r := decodeFlow(h.key)
		w := f.workloads.receiver(r.Server)
		if w == nil || w.access == nil {
			return
		}
		if !h.known || strings.HasPrefix(h.set.Name, refusedSet) {
			records = append(records, w.containerRecord(r, h))
		}
	}
	records, err = f.readPublished()
	err = errors.Join(err,
		f.own.read(f.kernel, func(h hit) { addClient(h, false) }),
		f.containers.read(f.kernel, addContainer),
		f.backends.read(f.kernel, func(h hit) { records = append(records, backendRecord(h)) }),
		f.masquerade.read(f.kernel, func(h hit) { addClient(h, true) }),
		f.groups.read(f.kernel, func(h hit) { addClient(h, false) }))
	return records, err
}

// Hides reports whether a connection that a workload received from the node was made for another client, which
// [Filter.Read] reports.
func (f *Filter) Hides(r flow.Record) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	fromSocket := r.Activity > 0 // its owner has shown that it is not the proxy's
	return !r.Masqueraded && (f.masquerade.hides(f.kernel, r) || (!fromSocket && f.proxied(r)))
}

// Forwards reports whether the node has recently masqueraded or proxied a client for the server and port of a record that
// has no client port.
func (f *Filter) Forwards(r flow.Record) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.masquerade.hides(f.kernel, r) || f.callersOf(r, true).others
}
