package flow

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// reason explains a rule. The comment in the YAML and the [api.ProposedRule] are both derived from it. The zero value
// stands for observed traffic that needs no explanation.
type reason struct {
	basis       string // one of api.Basis*; empty for observed traffic
	name        string // see api.ProposedRule.Reason
	text        string
	uncommented bool // the reason is so common that the YAML omits it
}

func inferred(name, text string) reason {
	return reason{basis: api.BasisInferred, name: name, text: text}
}

func inferredWithoutComment(name, text string) reason {
	return reason{basis: api.BasisInferred, name: name, text: text, uncommented: true}
}

func wider(name, text string) reason { return reason{basis: api.BasisWider, name: name, text: text} }

// remark returns a reason that only explains how observed traffic is written.
func remark(text string) reason { return reason{text: text} }

// These reasons are so common that the YAML has no comment for them.
var (
	releaseTracks = inferredWithoutComment("tracks", "a peer behind a Service includes its future release tracks.")
	nodeGroup     = inferredWithoutComment("nodes", "a node stands for all nodes of its role, because nodes are replaced.")
	longAnswers   = inferredWithoutComment("dns-over-tcp", "a truncated DNS response is requested again over TCP.")
)

// hasMark reports whether the text is written after simulate.InferredMark.
func (r reason) hasMark() bool { return r.basis == api.BasisInferred || r.basis == api.BasisAccepted }

// comment returns the line above the rule, or "".
func (r reason) comment() string {
	switch {
	case r.uncommented:
		return ""
	case r.hasMark():
		return simulate.InferredMark + r.text
	}
	return clean(r.text)
}

// inference returns the text of an inferred reason. Needs are sorted by it, so that inferred rules come last.
func (r reason) inference() string {
	if r.basis == api.BasisWider {
		return ""
	}
	return r.text
}

// and combines two reasons for one rule. The basis that departs further from the observed traffic prevails.
func (r reason) and(o reason) reason {
	order := []string{"", api.BasisAccepted, api.BasisInferred, api.BasisWider}
	if slices.Index(order, o.basis) > slices.Index(order, r.basis) {
		r, o = o, r
	}
	r.text = strings.TrimSpace(r.sentence() + " " + o.sentence())
	return r
}

// sentence returns the text as a sentence of its own. The text of a marked reason begins in lower case, because it is
// written to follow simulate.InferredMark, so sentence capitalizes it.
func (r reason) sentence() string {
	if r.text == "" || !r.hasMark() {
		return r.text
	}
	return strings.ToUpper(r.text[:1]) + r.text[1:]
}

func (r reason) stored() reasons.Reason { return reasons.Reason{Basis: r.basis, Name: r.name} }

// store records the reasons of a need that its traffic does not explain. Release tracks and groups of nodes need no
// entry, because their rules are in use as long as the observed peer is. ofPeer is as in [need.describe].
func (n *need) store(t *reasons.Table, dir policy.Direction, peers []policy.Peer, ofPeer reason) {
	rule := n.rule(peers, nil)
	overTCP := filter(n.ports, n.isOnlyForLongAnswers)
	switch {
	case n.reason.basis != "":
		t.Add(dir, rule, n.reason.stored())
	case ofPeer.basis == api.BasisWider:
		t.Add(dir, rule, ofPeer.stored())
	case len(overTCP) > 0:
		rule.Ports = portsOf(overTCP)
		t.Add(dir, rule, longAnswers.stored())
	}
}

// isOnlyForLongAnswers reports whether a port is that of DNS over TCP, and was not seen in use.
func (n *need) isOnlyForLongAnswers(p ports) bool {
	isQuery := func(e *Edge) bool { return e.Port == p.port && e.IsDNS() }
	isUse := func(e *Edge) bool { return portOf(e) == p }
	isDNS := p.port == identity.DNSPort || slices.ContainsFunc(n.edges, isQuery)
	return p.protocol == identity.TCP && isDNS && !slices.ContainsFunc(n.edges, isUse)
}

// describe returns the proposed rules for a need. ofPeer is the reason that [suggester.peersOf] has returned.
func (n *need) describe(words directory.Words, svc identity.Service, dir policy.Direction, ofPeer reason) (out []api.ProposedRule) {
	add := func(why reason, portNames []string, edges []*Edge) {
		out = append(out, api.ProposedRule{
			Service:   svc.String(),
			Direction: dir.String(),
			Basis:     why.basis,
			Reason:    why.name,
			Text:      why.sentence(),
			Peer:      n.peerName(),
			Display:   api.DisplayNames{Peer: n.displayPeer(words)},
			Ports:     portNames,
			Evidence:  connections(edges),
			Question:  n.question,
		})
	}
	why := n.reason.and(ofPeer)
	if why.basis != "" {
		add(why, n.portNames(), n.edges)
		return out
	}
	// The need is for observed traffic, but its ports may have different bases. Each basis gets its own proposed rule.
	byBasis := map[string]*need{api.BasisObserved: {}, api.BasisAccepted: {}, api.BasisInferred: {}}
	for _, p := range n.ports {
		edges := filter(n.edges, func(e *Edge) bool { return portOf(e) == p })
		part := byBasis[basisOf(edges)]
		part.ports = append(part.ports, p)
		part.edges = append(part.edges, edges...)
	}
	observed := reason{basis: api.BasisObserved, text: why.text}
	accepted := reason{basis: api.BasisAccepted, text: why.text}
	for _, r := range []reason{observed, accepted, longAnswers} {
		if part := byBasis[r.basis]; len(part.ports) > 0 {
			add(r, part.portNames(), part.edges)
		}
	}
	return out
}

// basisOf returns the basis of one port of an observed need. edges are the edges to that port. The list is
// empty only for TCP port 53, which is inferred from DNS queries over UDP.
func basisOf(edges []*Edge) string {
	switch {
	case len(edges) == 0:
		return api.BasisInferred
	case slices.ContainsFunc(edges, func(e *Edge) bool { return e.Decision.Accepted }):
		return api.BasisAccepted
	}
	return api.BasisObserved
}

// describeClosed returns the proposed rule for a direction without traffic that the policy isolates.
func (s *suggester) describeClosed(svc identity.Service, dir policy.Direction) api.ProposedRule {
	text := "No outgoing connection was seen, so the first one will be denied."
	if dir == policy.Ingress {
		text = "No client was seen, so the first one will be denied."
	}
	return api.ProposedRule{
		Service:   svc.String(),
		Direction: dir.String(),
		Basis:     api.BasisClosed,
		Reason:    "silent",
		Text:      text,
		Watched:   s.observedFor(svc),
	}
}

// describeOpen returns the proposed rule for a direction that the policy does not isolate.
func describeOpen(svc identity.Service, dir policy.Direction) api.ProposedRule {
	return api.ProposedRule{
		Service:   svc.String(),
		Direction: dir.String(),
		Basis:     api.BasisWider,
		Reason:    api.ReasonOpen,
		Peer:      "every peer",
		Text:      "This direction stays open, because it may have traffic that was not observed or cannot be expressed.",
	}
}

func connections(edges []*Edge) (out []api.Connection) {
	for _, e := range edges {
		out = append(out, api.Connection{
			Client:   e.Client.String(),
			Server:   e.Server.String(),
			Protocol: e.Protocol.String(),
			Port:     e.Port,
		})
	}
	return slices.Compact(out)
}

// peerName describes the peers that a need allows.
func (n *need) peerName() string {
	switch {
	case n.explicit != nil && n.explicit.IPBlock != nil:
		return n.explicit.IPBlock.CIDR
	case n.explicit != nil && n.explicit.NamespaceSelector != nil:
		return "pods with " + metav1.FormatLabelSelector(n.explicit.PodSelector) + " in every namespace"
	case n.explicit != nil:
		return "pods with " + metav1.FormatLabelSelector(n.explicit.PodSelector)
	case len(n.selector) > 0:
		selector := &metav1.LabelSelector{MatchLabels: n.selector}
		return "pods with " + metav1.FormatLabelSelector(selector) + " in " + n.peer.Service.Namespace
	case n.peer == everyPod:
		return "every pod"
	case n.public:
		return "every public address"
	case n.peer == End{}:
		return "every outside address"
	case n.peer == anyNode:
		return "every node"
	case n.peer == controlPlane:
		return "the control plane nodes"
	}
	return n.peer.String()
}

// displayPeer is like peerName for a host with containers. It returns "" if the name stays, or is that of a service.
func (n *need) displayPeer(words directory.Words) string {
	selector := &metav1.LabelSelector{MatchLabels: n.selector}
	switch {
	case !words.Containers():
		return ""
	case n.explicit != nil && n.explicit.IPBlock == nil:
		selector = n.explicit.PodSelector
	case len(n.selector) > 0:
	case n.peer == everyPod:
		return words.Every("")
	case n.peer == anyNode:
		return "every " + words.Node()
	default:
		return ""
	}
	return cmp.Or(directory.Selection(selector), "containers with "+metav1.FormatLabelSelector(selector))
}

func (n *need) portNames() (out []string) {
	if n.span != (portRange{}) {
		return []string{n.span.String()}
	}
	for _, p := range n.ports {
		out = append(out, p.String())
	}
	return out
}
