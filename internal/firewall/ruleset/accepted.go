package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The TCP connections of a virtual machine or a nested container have no socket in the workload's namespace, so the
// daemon can neither list nor close them. Instead, the rules record in every mode which client was accepted on which
// port. Ingress policy then applies to every segment of these connections. The daemon also uses the records of the
// allowed connections to fill the reply sets, which let responses pass.
//
// A connection that is not recorded, because the set is full, is filtered only when it opens.
//
// On a kernel that cannot close connections, ordinary workloads have the same set, but their rules record nothing in
// it. Instead, the daemon adds each connection that it would have closed, so that policy blocks its segments.

// tracksAccepted reports whether the table records accepted connections.
func (spec Spec) tracksAccepted() bool { return spec.machine || len(spec.Boundary) > 0 }

// blocksRevoked reports whether the daemon blocks revoked connections by adding them to the set of accepted
// connections. That is impossible behind NAT rules, where a socket does not have the port that the policy names.
func (spec Spec) blocksRevoked() bool { return spec.NoCut && !spec.Redirected }

// AcceptedSet returns the name of the set of accepted connections.
func (s Family) AcceptedSet() string { return "accepted" + s.Digit() }

func (s Family) acceptedSet() *nft.Set {
	return &nft.Set{
		Name:    s.AcceptedSet(),
		Key:     s.FlowKey(),
		Dynamic: true,
		Size:    nftnames.ReplyAllowedSize,
		Timeout: ReplyAllowedTime,
		Comment: "peer . protocol . own port: opened by the peer",
	}
}

// acceptedRules add the rules that maintain the set of accepted connections and filter those connections. They must
// precede the rule that accepts all later segments.
func (w chainBuilder) acceptedRules(add addFunc) {
	if !w.spec.tracksAccepted() && !w.filtersAccepted() {
		return
	}
	k := w.Key(w.peer(), ProtocolField(), Port(w.out(), "tcp"))
	set := w.AcceptedSet()
	if w.out() {
		synAck := tcpFlags("tcp flags syn,ack / syn,ack", tcpSYN|tcpACK, tcpSYN|tcpACK, expr.CmpOpEq)
		if w.spec.tracksAccepted() {
			add("", synAck, k.addTo(set, SynTime))
		}
		add("the local port is reused for an outgoing connection", TCPOpens(), k.deleteFrom(set))
	} else {
		add("", TCPLater(), k.In(set), k.Refresh(set, 0))
	}
	if w.filtersAccepted() {
		add("", TCPLater(), k.In(set), JumpTo(w.name("_accepted")))
	}
}

// filtersAccepted reports whether ingress policy applies to every segment of the connections in the accepted set.
func (w chainBuilder) filtersAccepted() bool {
	hasSet := w.spec.tracksAccepted() || w.spec.blocksRevoked()
	return hasSet && w.requestAllowed(w.spec, policy.Ingress) != nil
}

// acceptedChain denies the segments of an accepted connection that ingress policy no longer allows.
func (w chainBuilder) acceptedChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_accepted")}
	allowed := Return()
	at := w.pairAt(!w.out(), w.out(), "th")
	addEach(w.exact(w.spec, policy.Ingress, at), allowed, c.Add)
	addEach(w.nonExact(w.spec, policy.Ingress, at), allowed, c.Add)
	c.Add("", TCPReset(), allowed)
	if w.out() {
		c.Add("", Count(nftnames.CounterStray), Drop())
	} else {
		w.logOnce(c.Add, w.fromClient("th"), policy.Deny, w.denyVerdict())
	}
	return c
}
