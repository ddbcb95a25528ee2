package flow

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A generated policy keeps the permissions of the active policy that it overwrites, until a user decides against them.
// Evidence expires, and a rule may be meant for clients that have not called yet.

const keptText = "Kept from the active policy."

// keeper adds the rules of one active policy to one direction of a generated policy.
type keeper struct {
	*suggester
	svc    identity.Service
	dir    policy.Direction
	active *policy.Policy
	stored reasons.Table // of active
	out    *side

	granted []reasons.Permission // by the permanent Allow rules of out
	written map[string]bool      // the keys of granted
}

// keepActive adds the active rules that a generated side lacks.
func (s *suggester) keepActive(svc identity.Service, dir policy.Direction, out *side) {
	for _, p := range s.replaced[svc] {
		if len(p.Spec.PolicyTypes) > 0 && !p.Isolates(dir) {
			continue // its rules for this direction have no effect
		}
		k := keeper{suggester: s, svc: svc, dir: dir, active: p, stored: reasons.Of(p), out: out, written: map[string]bool{}}
		for _, r := range out.rules {
			k.noteGranted(r)
		}

		generated := len(out.rules)
		for i, r := range p.Rules(dir) {
			if !s.Active.Expired(p, dir, i) {
				k.keep(r)
			}
		}
		if len(out.rules) > generated && p.Isolates(dir) {
			out.silent = false
		}
	}
}

// keepSettings copies all that the generator does not decide, such as the priority, on which kept rules depend.
func (s *suggester) keepSettings(svc identity.Service, spec *policy.Spec) {
	for _, p := range s.replaced[svc] {
		settings := p.Spec
		settings.PodSelector = spec.PodSelector
		settings.PolicyTypes = nil
		settings.NoIsolation = false
		settings.Ingress = nil
		settings.Egress = nil
		*spec = settings
		if p.Name == objectName(svc.Name) { // its own policy outranks one that it shares
			return
		}
	}
}

func (k *keeper) noteGranted(r policy.Rule) {
	if r.Action != policy.ActionAllow || !r.Expires.IsZero() {
		return
	}
	for _, x := range reasons.Split(k.dir, r) {
		k.granted = append(k.granted, x)
		k.written[x.Key()] = true
	}
}

// keep adds the parts of an active rule that remain.
func (k *keeper) keep(r policy.Rule) {
	r.Comment = []string{keptText}
	if r.Action != policy.ActionAllow { // without its exceptions, a kept rule would allow more than before
		k.out.rules = append(k.out.rules, r)
		return
	}

	var kept []reasons.Permission
	narrow := k.Answers[proposal.ID(proposal.Wide, k.svc, "")] == proposal.Narrow
	all := reasons.Split(k.dir, r)
	for _, x := range all {
		why := k.stored.Permission(k.dir, x.Peer, x.Port)
		accepted := why.Basis == api.BasisAccepted
		if k.isGenerated(x) {
			if accepted {
				k.out.reasons.Add(k.dir, x.Rule(), why)
			}
			continue
		}
		if k.isObsolete(x) || k.isWithdrawn(x, why) || k.isRetired(x, why) {
			continue
		}

		row := api.ProposedRule{Service: k.svc.String(), Direction: k.dir.String(), Reason: "kept", Text: keptText}
		row.Peer, row.Ports = x.Text()
		row.Basis = api.BasisAccepted
		if !accepted && r.Expires.IsZero() {
			row.Basis = api.BasisWider
			k.out.unneeded++
			if narrow && !k.awaitsAnswer(x) {
				continue
			}
		}
		kept = append(kept, x)
		k.out.proposed = append(k.out.proposed, row)
		k.out.reasons.Add(k.dir, x.Rule(), why)
	}

	if len(kept) == len(all) {
		k.out.rules = append(k.out.rules, r)
		return
	}
	k.out.rules = append(k.out.rules, rulesLike(r, kept)...)
}

// isGenerated reports whether the generated rules include a permission.
func (k *keeper) isGenerated(x reasons.Permission) bool {
	if k.written[x.Key()] {
		return true
	}
	inWorld := x.Addr().IsValid() && k.view.InWorld(x.Addr())
	return slices.ContainsFunc(k.granted, func(g reasons.Permission) bool {
		isWorld := g.Peer != nil && g.Peer.Network == policy.NetworkWorld
		return g.Covers(x) || (inWorld && isWorld && g.CoversPort(x.Port))
	})
}

// isObsolete reports whether a permission names a deleted namespace, or an address that its DNS name now replaces.
func (k *keeper) isObsolete(x reasons.Permission) bool {
	if x.Peer != nil && x.Peer.NamespaceSelector != nil && k.Deleted != nil {
		name := x.Peer.NamespaceSelector.MatchLabels[corev1.LabelMetadataName]
		return name != "" && k.Deleted(name)
	}
	hasName := func(e *Edge) bool { return e.Server.Kind == identity.World && e.Server.Name != "" && k.isOnlyFor(x, e) }
	return k.Format == Native && x.Addr().IsValid() && slices.ContainsFunc(k.edgesOf(k.svc, k.dir), hasName)
}

// isWithdrawn reports whether a user has refused the call of a permission, or given a new answer that replaces it. An
// answer that the active policy records is older than the permission.
func (k *keeper) isWithdrawn(x reasons.Permission, why reasons.Reason) bool {
	isOnlyFor := func(e *Edge) bool { return k.isOnlyFor(x, e) }
	if slices.ContainsFunc(k.refused, isOnlyFor) {
		return true
	}

	recorded := proposal.Recorded(k.active)
	for _, q := range k.questionsOf(k.svc) {
		if q.dir != k.dir || q.answer == "" || q.answer == recorded[q.id] {
			continue
		}
		onPort := q.port == (ports{}) || isOnPort(x, q.port)
		if (onPort && (why.Name == q.kind || q.decides(x.Peer))) || slices.ContainsFunc(q.edges, isOnlyFor) {
			return true
		}
	}
	return false
}

// isRetired reports whether a permission is only for services that a user has forgotten. One that was accepted stays
// while such a service runs, because it may have been granted since.
func (k *keeper) isRetired(x reasons.Permission, why reasons.Reason) bool {
	if k.Retired == nil || x.Peer == nil || selectsAll(x.Peer.PodSelector) {
		return false
	}
	selected := k.selectedByPeer(x.Peer)
	return len(selected) > 0 && !slices.ContainsFunc(selected, func(s identity.Service) bool {
		runs := func(w *identity.Workload) bool { return w.Service == s && w.IsRunning() }
		return !k.Retired(s) || (why.Basis == api.BasisAccepted && slices.ContainsFunc(k.view.In(s.Namespace), runs))
	})
}

// selectedByPeer returns the services that a peer selects, if it names one namespace.
func (k *keeper) selectedByPeer(p *policy.Peer) []identity.Service {
	namespace := k.svc.Namespace
	if p.NamespaceSelector != nil {
		namespace = p.NamespaceSelector.MatchLabels[corev1.LabelMetadataName]
	}
	return k.selectedBy(namespace, p.PodSelector)
}

// awaitsAnswer reports whether a permission may be what a required question that is still open would grant.
func (k *keeper) awaitsAnswer(x reasons.Permission) bool {
	return slices.ContainsFunc(k.questionsOf(k.svc), func(q question) bool {
		port := policy.PortNumber(q.port.protocol, q.port.port)
		open := q.required && q.answer == "" && q.assumed == ""
		return open && q.dir == k.dir && x.CoversPort(&port) && q.decides(x.Peer)
	})
}

// decides reports whether a peer is of the class that the question is about.
func (q *question) decides(p *policy.Peer) bool {
	aboutOutside := q.kind == proposal.Published || q.kind == proposal.Hosts
	switch {
	case p == nil:
		return aboutOutside
	case !aboutOutside:
		return p.NamespaceSelector != nil && selectsAll(p.NamespaceSelector) && selectsAll(p.PodSelector)
	case p.IPBlock != nil:
		return q.answer == "nobody" || proposal.Networks(q.answer) != nil || strings.HasSuffix(p.IPBlock.CIDR, "/0")
	}
	return p.Network == policy.NetworkWorld
}

// isOnPort reports whether a permission is for one port and no other.
func isOnPort(x reasons.Permission, p ports) bool {
	port := policy.PortNumber(p.protocol, p.port)
	return reasons.Permission{Port: &port}.CoversPort(x.Port)
}

// isOnlyFor reports whether a permission allows an edge of the service, and no other known peer or port.
func (k *keeper) isOnlyFor(x reasons.Permission, e *Edge) bool {
	own := e.Server
	if k.dir == policy.Egress {
		own = e.Client
	}
	if own.Service != k.svc || x.Peer == nil || !isOnPort(x, portOf(e)) {
		return false
	}

	switch other := peerEnd(e, k.dir); {
	case x.Addr().IsValid():
		return slices.Contains(addrsOf(e, k.dir), x.Addr())
	case other.Kind == identity.Pod && !selectsAll(x.Peer.PodSelector):
		return slices.Equal(k.selectedByPeer(x.Peer), []identity.Service{other.Service})
	default:
		return other.Name != "" && other.Name == cmp.Or(x.Peer.DNSName, x.Peer.Network)
	}
}

// rulesLike returns rules with the settings of r for some of its permissions. Peers with the same ports share one.
func rulesLike(r policy.Rule, list []reasons.Permission) (out []policy.Rule) {
	for len(list) > 0 {
		first := list[0]
		r.Peers = first.Rule().Peers
		r.Ports = nil
		for ; len(list) > 0 && list[0].Peer == first.Peer; list = list[1:] {
			r.Ports = append(r.Ports, list[0].Rule().Ports...)
		}

		if i := slices.IndexFunc(out, func(o policy.Rule) bool { return reflect.DeepEqual(o.Ports, r.Ports) }); i >= 0 {
			out[i].Peers = append(out[i].Peers, r.Peers...)
		} else {
			out = append(out, r)
		}
	}
	return out
}

// askWide offers to remove the kept permissions of a service, and adds the answer to those that its policy records.
func (s *suggester) askWide(suggestion *Suggestion, answers proposal.Answers) {
	id := proposal.ID(proposal.Wide, suggestion.Service, "")
	switch s.Answers[id] {
	case proposal.Keep:
		answers[id] = proposal.Keep
	case proposal.Narrow:
		delete(answers, id)
	}
	if suggestion.unneeded == 0 {
		return
	}

	suggestion.Questions = append(suggestion.Questions, api.Question{
		ID:      id,
		Service: suggestion.Service.String(),
		Text: fmt.Sprintf("The active policy of %s has %s that would not be generated. Narrow it?",
			suggestion.Service, count.Of(suggestion.unneeded, "permission", "permissions")),
		Answer: cmp.Or(s.Answers[id], answers[id]),
		Choices: []api.Choice{
			{Name: proposal.Narrow, Effect: "replace these rules by generated ones"},
			{Name: proposal.Keep, Effect: "keep them, and do not ask again"},
		},
	})
}
