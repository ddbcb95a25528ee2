package firewall

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The TCP connections of a guest or a nested container have no socket in the workload's namespace, so the daemon
// can neither list nor close them. Instead, the rules record in every mode which client was accepted on which port.
// Ingress policy then applies to every segment of these connections, and the allowed ones seed the reply sets.
//
// A connection that is not recorded, because the set is full, is filtered only when it opens.

// tracksAccepted reports whether the table records accepted connections.
func (spec Spec) tracksAccepted() bool { return spec.machine || len(spec.Boundary) > 0 }

func (s ruleFamily) accepted() string { return "accepted" + s.digit() }

func (s ruleFamily) acceptedSet() *Set {
	return &Set{Name: s.accepted(), Key: s.flowKey(), Dynamic: true, Size: ReplyAllowedSize, Timeout: replyAllowedTime,
		Comment: "peer . protocol . own port: opened by the peer"}
}

// acceptedRules maintain the set and filter its connections. They precede the rule that passes later segments.
func (w chainBuilder) acceptedRules(add func(string, ...nft.Clause)) {
	if !w.spec.tracksAccepted() {
		return
	}
	k, set := w.key(w.peer(), protocolField(), port(w.out(), "tcp")), w.accepted()
	if w.out() {
		synAck := tcpFlags("tcp flags syn,ack / syn,ack", tcpSYN|tcpACK, tcpSYN|tcpACK, expr.CmpOpEq)
		add("", synAck, k.addTo(set, synTime))
		add("now a client port", tcpOpens(), k.deleteFrom(set))
	} else {
		add("", tcpLater(), k.in(set), k.refresh(set, 0))
	}
	if w.filtersAccepted() {
		add("", tcpLater(), k.in(set), jumpTo(w.name("_accepted")))
	}
}

func (w chainBuilder) filtersAccepted() bool {
	return w.spec.tracksAccepted() && w.requestAllowed(w.spec, policy.Ingress) != nil
}

// acceptedChain denies the segments of an accepted connection that ingress policy no longer allows.
func (w chainBuilder) acceptedChain() *Chain {
	c := &Chain{Name: w.name("_accepted")}
	allowed := nft.Clause{Text: "return", Exprs: []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}}}
	at := w.pairAt(!w.out(), w.out(), "th")
	addEach(w.exact(w.spec, policy.Ingress, at), allowed, c.Add)
	addEach(w.wide(w.spec, policy.Ingress, at), allowed, c.Add)
	c.Add("", tcpReset(), allowed)
	if w.out() {
		c.Add("", count(CounterStray), drop())
	} else {
		w.denyBy(c.Add, w.asks("th"))
	}
	return c
}

// addAccepted adds the recorded connections to a list of sockets. Their client ports are unknown and zero.
func (ns *Namespace) addAccepted(sockets *sockdiag.Sockets) error {
	for _, t := range ns.have.Tables {
		for _, s := range families {
			set := t.Set(s.accepted())
			if set == nil {
				continue
			}
			list, err := ns.remembered(t, set)
			if err != nil && !nft.Stale(err) { // an earlier step of this update may have deleted the set
				return fmt.Errorf("list accepted connections: %w", err)
			}
			for _, e := range list {
				k := readRight(set, e)
				sockets.Open = append(sockets.Open, sockdiag.Socket{Local: netip.AddrPortFrom(netip.Addr{}, k.port), Remote: netip.AddrPortFrom(k.peer, 0)})
				sockets.Listening[k.port] = true
			}
		}
	}
	return nil
}
