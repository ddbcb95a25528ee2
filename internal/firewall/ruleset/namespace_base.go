package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// namespaceChains returns the chains of the inet table.
func namespaceChains(spec Spec) []*nft.Chain {
	return spec.shape().chains(func() []*nft.Chain { return spec.prune(buildNamespaceChains(spec)) })
}

func buildNamespaceChains(spec Spec) []*nft.Chain {
	var out []*nft.Chain
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		out = append(out, baseChain(spec, d))
		for _, s := range spec.ruleFamilies() {
			w := chainBuilder{Family: s, spec: spec, dir: d}
			out = append(out, w.chains()...)
		}
		if Rejects(spec, d) {
			out = append(out, RejectChain(spec, d))
		}
	}
	if spec.readsInside() {
		out = append(out, answersChain(spec), queueChain(spec))
		out = append(out, spec.sortingChains()...)
	}
	if spec.readsEmbedded() {
		out = append(out, embeddedChain(spec))
	}
	return out
}

// baseChain returns the chain in which the packets of a direction start. Its rules are ordered by frequency: first the
// segments of established TCP connections, then recently allowed UDP flows.
func baseChain(spec Spec, d policy.Direction) *nft.Chain {
	c := spec.entryChain(d)
	if d == policy.Ingress && !spec.atBoundary() {
		spec.jumpToEmbedded(c)
	}
	if d == policy.Ingress && spec.readsInside() {
		c.Add("", fromPort53(), JumpTo("answers"))
		for _, s := range spec.ruleFamilies() {
			addEach(s.fromTargetPorts(spec), JumpTo("answers"), c.Add)
		}
	}
	for _, s := range spec.ruleFamilies() {
		chainBuilder{Family: s, spec: spec, dir: d}.acceptedRules(c.Add)
	}
	if spec.newConnectionsOnly(d) {
		c.Add("evaluated at SYN", TCPLater(), Accept())
	}
	if spec.machine {
		arp := nft.Clause{Text: "meta protocol arp", Exprs: []expr.Any{load(expr.MetaKeyPROTOCOL), Equal(0x08, 0x06)}}
		c.Add("", arp, Accept())
	}
	for _, s := range spec.ruleFamilies() {
		chainBuilder{Family: s, spec: spec, dir: d}.dispatchRules(c.Add)
	}
	switch {
	case spec.Mode != policy.Enforce && (spec.machine || spec.IPv6Later):
		c.Add("not enforced", Accept())
	case spec.atBoundary():
		c.Add("", Drop())
	}
	return c
}

// dispatchRules add the rules of a base chain for one family. They accept cached UDP flows, loopback traffic and later
// fragments, and send all other packets to the family's first chain.
func (w chainBuilder) dispatchRules(add addFunc) {
	seesLoopback := !w.spec.machine && !w.spec.atBoundary()
	w.deniedClientsRule(add)
	w.udpCacheRules(add)
	if seesLoopback && !w.V6 {
		add("", OnLoopback(w.out()), Accept())
	}
	if seesLoopback && w.out() {
		// When a service mesh redirects a packet to its proxy, the destination is already a loopback address here,
		// but the output interface is not lo yet.
		add("", w.loopback(), Accept())
	}
	// On the input and output hooks, only incoming IPv6 can be fragmented, because it is reassembled after the input hook.
	// The hooks of a virtual machine or of a boundary, which see no loopback traffic, can see fragments of any kind.
	incoming6 := !w.out() && w.V6
	if incoming6 || !seesLoopback {
		if !w.out() && w.spec.readsInside() { // read later fragments too: any of them may complete a DNS response
			add("", append(w.answerFragment(), JumpTo(queueChainName))...)
		}
		add("decided by the first fragment", w.laterFragment(), Accept())
	}
	add("", w.IsFamily(), GoTo(w.first()))
}

// newConnectionsOnly reports whether TCP segments other than SYN pass without evaluation. The namespace evaluates them
// only if it has no guard and they could belong to a connection that neither side allows.
func (spec Spec) newConnectionsOnly(d policy.Direction) bool {
	if IsGuarded(spec) || spec.Mode != policy.Enforce {
		return true
	}
	// Unfiltered egress allows every peer and port. With filtered egress, incoming connections must be recorded so that
	// their responses pass, even if ingress is open.
	return !Filters(spec, policy.Egress)
}

// recordsTCP reports whether the namespace must record incoming TCP connections, because it evaluates every segment of
// the responses.
func (spec Spec) recordsTCP() bool { return !spec.newConnectionsOnly(policy.Ingress) }
