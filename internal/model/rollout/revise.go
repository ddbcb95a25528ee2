package rollout

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// revision is the new answers about a service, beside the policy that is generated with them.
type revision struct {
	answered  []api.Question
	generated Document
	proposed  []reasons.Permission
}

// revisionOf returns the answers about a service that no active policy records yet. It returns nil if there are none, or
// if there is no evidence to generate rules from.
func (r *Run) revisionOf(ctx context.Context, service string) (*revision, error) {
	if len(r.allAnswers().Of(service)) == 0 {
		return nil, nil
	}
	questions, err := r.questionsOf(ctx, service)
	questions = slices.DeleteFunc(questions, func(q api.Question) bool { return q.Answer == "" || q.Answer == r.Facts.answers[q.ID] })
	if err != nil || len(questions) == 0 {
		return nil, err
	}
	docs, err := r.generate(ctx, service)
	if err != nil || len(docs) == 0 {
		return nil, err
	}
	return &revision{questions, docs[0], permissionsIn(docs[0].Text)}, nil
}

// revisable returns the own policies of a service, and the separate ones that the writer added for it.
func (f *Facts) revisable(service string) []ActivePolicy {
	return f.selecting(service, func(p ActivePolicy) bool {
		return !p.wide && !p.Shadow() && p.parsed != nil && (len(p.Types) > 0 || policytext.IsSeparate(p.parsed))
	})
}

// answered returns the edits that apply the new answers about a service to that service alone. They remove the
// permissions that the answers contradict, and add the generated ones on the ports of both.
func (r *Run) answered(ctx context.Context, plan *Plan, s *Service) ([]Document, error) {
	v, err := r.revisionOf(ctx, s.Name)
	if v == nil {
		return nil, err
	}

	var intent api.Rework
	removed := r.removeContradicted(&intent, s.Name, v, nil)
	var live, added []reasons.Permission
	for _, p := range r.Facts.revisable(s.Name) {
		live = append(live, reasons.Allowed(p.parsed)...)
	}
	for _, x := range without(v.proposed, live) {
		if replaces(x, removed) || slices.ContainsFunc(v.answered, func(q api.Question) bool { return isAbout(q, x) || v.implements(q, x) }) {
			added = append(added, x)
		}
	}
	intent.Add = []api.Addition{{Service: s.Name, YAML: v.generated.Text, Permissions: reasons.Keys(added)}}
	for _, q := range v.answered {
		intent.Record = append(intent.Record, api.Answer{Service: s.Name, Question: q.ID, Choice: q.Answer})
	}

	results, err := r.rework(ctx, plan, r.Opts.Out, intent)
	if err != nil {
		return nil, err
	}
	docs := results[0].docs
	if obstacle := results[0].Obstacle; obstacle != "" {
		s.Block(nil, Blocker{Reason: "your answer cannot be applied to its policies: " + obstacle})
	}
	if len(docs) > 0 {
		docs[0].Rules = results[0].written(v.generated.reasonsFor(added))
		for _, x := range removed {
			docs[0].Removes = append(docs[0].Removes, exposure.Describe(r.Facts.Words.directory, r.Facts.Words.Name(s.Name), x))
		}
	}
	return docs, nil
}

// removeContradicted adds to an intent the removal of the permissions that the answers in v contradict, apart from those
// that it removes already, and returns them. v may be nil.
func (r *Run) removeContradicted(intent *api.Rework, service string, v *revision, lost []reasons.Permission) (removed []reasons.Permission) {
	if v == nil {
		return nil
	}
	for _, p := range r.Facts.revisable(service) {
		why := reasons.Of(p.parsed)
		own := slices.DeleteFunc(without(reasons.Allowed(p.parsed), slices.Concat(v.proposed, lost)), func(x reasons.Permission) bool {
			return !v.contradicts(x, why.Permission(x.Direction, x.Peer, x.Port))
		})
		if len(own) > 0 {
			intent.Remove = append(intent.Remove, api.Removal{PolicyName: api.PolicyName(p.Key()), Service: service, Permissions: reasons.Keys(own)})
			removed = append(removed, own...)
		}
	}
	return removed
}

// contradicts reports whether an answer is about a permission that is not generated, and that is wide or admits outside
// clients that the answer denies or an earlier one named. Directions that the generated policy leaves open are ignored.
func (v *revision) contradicts(x reasons.Permission, why reasons.Reason) bool {
	leftOpen := slices.ContainsFunc(v.generated.Rules, func(r api.ProposedRule) bool {
		return r.Reason == api.ReasonOpen && r.Direction == x.Direction.String()
	})
	return slices.ContainsFunc(v.answered, func(q api.Question) bool {
		if proposal.ParseID(q.ID).Kind == proposal.Unidentified { // it says nothing about other clients of the ports
			return refusesUnidentified(q, x)
		}
		return isAbout(q, x) && ((isBroad(x) && !leftOpen) || (isOutside(x.Peer) && (denies(q) || why.Name == proposal.Published)))
	})
}

// permissions returns the keys of the generated permissions that implement the answers. v may be nil.
func (v *revision) permissions() (keys []string) {
	if v == nil {
		return nil
	}
	for _, x := range v.proposed {
		if slices.ContainsFunc(v.answered, func(q api.Question) bool { return v.implements(q, x) }) {
			keys = append(keys, x.Key())
		}
	}
	return keys
}

// implements reports whether a permission has a port of the rules for an answer. Those can cover more ports than the
// question names, such as a short range.
func (v *revision) implements(q api.Question, x reasons.Permission) bool {
	_, ports := x.Text()
	return slices.ContainsFunc(v.generated.Rules, func(r api.ProposedRule) bool {
		return r.Question == q.ID && r.Direction == x.Direction.String() && intersect(r.Ports, ports)
	})
}

// refusesUnidentified reports whether a permission is for an unidentified client that the answer to a question denies.
func refusesUnidentified(q api.Question, x reasons.Permission) bool {
	return proposal.ParseID(q.ID).Kind == proposal.Unidentified && denies(q) && isAbout(q, x) && namesClient(q, x.Peer)
}

// namesClient reports whether a peer is just the address of a client in the evidence of a question.
func namesClient(q api.Question, p *policy.Peer) bool {
	if p == nil || p.IPBlock == nil {
		return false
	}
	block, err := netip.ParsePrefix(p.IPBlock.CIDR)
	return err == nil && block.IsSingleIP() && slices.ContainsFunc(q.Evidence, func(c api.Connection) bool { return c.Client == block.Addr().String() })
}

// isOutside reports whether a peer names clients that are not workloads.
func isOutside(p *policy.Peer) bool {
	return p != nil && (p.Kind() == policy.PeerIPBlock || p.Kind() == policy.PeerNetwork || p.Kind() == policy.PeerNodes || p.AddressGroup != "")
}

// isAbout reports whether a permission has the direction and the port of a question or of its evidence.
func isAbout(q api.Question, x reasons.Permission) bool {
	if q.Direction != x.Direction.String() {
		return false
	}
	if x.Port == nil { // this also matches a proxy without backends, whose question has no evidence
		return true
	}
	first, last := numbers(x.Port)
	return slices.ContainsFunc(slices.Concat(q.Evidence, namedPorts(q)), func(c api.Connection) bool {
		return protocolOf(x.Port) == c.Protocol && first <= int32(c.Port) && int32(c.Port) <= last
	})
}

// namedPorts returns the ports that the ID of a question stands for. A port without traffic has no evidence.
func namedPorts(q api.Question) []api.Connection {
	subject := proposal.ParseID(q.ID)
	protocol, digits, _ := strings.Cut(subject.Detail, "/")
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return nil
	}
	out := []api.Connection{{Protocol: protocol, Port: uint16(number)}}
	if subject.Kind == "shared" && subject.Detail == "UDP/53" { // a resolver
		out = append(out, api.Connection{Protocol: "TCP", Port: uint16(number)})
	}
	return out
}

// isBroad reports whether the peer of a permission stands for a whole class of workloads or addresses.
func isBroad(x reasons.Permission) bool {
	p := x.Peer
	switch {
	case p == nil || p.Network == policy.NetworkWorld || p.Network == policy.NetworkCluster || x.SpansNamespaces():
		return true
	case p.IPBlock != nil:
		return strings.HasSuffix(p.IPBlock.CIDR, "/0")
	}
	s := p.PodSelector
	return p.Kind() == policy.PeerPods && (s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0)
}
