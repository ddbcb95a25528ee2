package relocate

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var directions = []policy.Direction{policy.Ingress, policy.Egress}

// Policies maps the policies of the source environment to the target environment. The mapped policies do not admit
// connections from the source. The notes describe what is copied unchanged. The error is [ErrAmbiguous] if the
// result would break a promise of [checker].
//
// If the policy of a shared service names the source as a peer, the result has an additional policy with the same rules
// for the target. The original policy is omitted, so that applying the result does not revert later edits of it.
//
// If m does not name the source (its key is ""), list is taken to be one application. Its policies that do not move, such
// as cluster-wide ones, are then returned too. A key PROJECT/SERVICE renames one service instead.
func (m Map) Policies(list []policy.Policy) (out []policy.Policy, notes []string, err error) {
	if m.renamesService() {
		out, err = m.withRenamedService(list)
		return out, nil, err
	}

	input := newInputNames()
	for _, p := range list {
		if p.Namespace != "" {
			input.add(p.Namespace, directory.Project(p.Spec.PodSelector.MatchLabels))
		}
	}
	names, err := m.resolve(input)
	if err != nil {
		return nil, nil, err
	}
	if len(names.namespaces)+len(names.projects) == 0 {
		return list, nil, nil
	}
	firstTarget := slices.Min(slices.Collect(maps.Values(m)))
	x := policyMapper{mapper: names, suffix: "-" + objectName(firstTarget)}
	names.findProjectLabel(list)
	out, unmoved := x.mapAll(list)

	problems, err := names.check(list, out)
	if err != nil {
		return nil, nil, err
	}
	problems = append(x.problems, problems...)
	if len(problems) > 0 {
		return nil, nil, ambiguous(problems)
	}

	if to, implicit := m[""]; implicit {
		out = append(unmoved, out...)
		for from := range input.environments {
			if names.namespaces[from] != "" || names.projects[from] != "" {
				x.notes = append(x.notes, fmt.Sprintf("moved the policies of %s to %s; omit --namespace to leave them", from, to))
			}
		}
	}
	if len(x.hosts) > 0 {
		x.notes = append(x.notes, "host names and addresses are not mapped; check that these fit the target: "+
			count.List(ordered.Union(x.hosts), maxListed))
	}
	return out, slices.Compact(x.notes), nil
}

// mapAll returns the policies for the target, and those of the list that do not move.
func (x *policyMapper) mapAll(list []policy.Policy) (out, unmoved []policy.Policy) {
	for _, p := range list {
		if moved, ok := x.moved(p); ok {
			out = append(out, moved)
			continue
		}
		unmoved = append(unmoved, p)
		if extra, ok := x.supplement(p); ok {
			out = append(out, extra)
		}
	}
	return out, unmoved
}

type policyMapper struct {
	*mapper
	suffix   string // appended to a policy name that would otherwise stay the same
	notes    []string
	hosts    []string // the names and blocks in the rules that moved
	problems []string // ambiguities that verdicts do not show
}

func objectName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "-")) }

// moved returns the policy of the target, if p selects workloads of the source.
func (x *policyMapper) moved(p policy.Policy) (policy.Policy, bool) {
	out := p
	out.Spec.PodSelector = *x.podSelector(&p.Spec.PodSelector)
	out.Spec.NamespaceSelector = x.namespaceSelector(p.Spec.NamespaceSelector)
	if to := x.namespaces[p.Namespace]; to != "" {
		out.Namespace = to
	} else if reflect.DeepEqual(out.Spec, p.Spec) {
		return p, false
	} else {
		out.Name = x.renamed(p.Name)
	}
	for _, d := range directions {
		setRules(&out, d, x.movedRules(p.Rules(d), d))
		x.notePeers(&p, d)
	}
	mapReasons(&p, &out, func(peer policy.Peer, d policy.Direction) policy.Peer {
		return x.movedPeer(peer, d, policy.ActionAllow)
	})
	x.noteLabels(&p)
	return out, true
}

// movedRules returns a copy of rules with their peers mapped. Ingress rules no longer admit the source.
func (x *policyMapper) movedRules(rules []policy.Rule, d policy.Direction) []policy.Rule {
	out := slices.Clone(rules)
	for i, r := range rules {
		out[i].Peers = nil
		for _, peer := range r.Peers {
			out[i].Peers = append(out[i].Peers, x.movedPeer(peer, d, r.Action))
		}
	}
	return out
}

func (x *policyMapper) movedPeer(peer policy.Peer, d policy.Direction, action policy.Action) policy.Peer {
	if d == policy.Ingress && action == policy.ActionAllow {
		return x.withoutSource(x.ownPeer(peer))
	}
	return x.ownPeer(peer)
}

// mapReasons gives the permissions of a mapped policy the reasons of the original ones.
func mapReasons(from, to *policy.Policy, mapped func(policy.Peer, policy.Direction) policy.Peer) {
	original := reasons.Of(from)
	var table reasons.Table
	for _, x := range reasons.Allowed(from) {
		r := x.Rule()
		if x.Peer != nil {
			r.Peers[0] = mapped(*x.Peer, x.Direction)
		}
		table.Add(x.Direction, r, original.Permission(x.Direction, x.Peer, x.Port))
	}
	table.Annotate(to)
}

// notePeers collects the outside hosts of a policy that moves, and the lists that may name further environments.
func (x *policyMapper) notePeers(p *policy.Policy, d policy.Direction) {
	for i, r := range p.Rules(d) {
		for _, peer := range r.Peers {
			switch others := x.listedWithSource(peer); {
			case peer.DNSName != "":
				x.hosts = append(x.hosts, peer.DNSName)
			case peer.IPBlock != nil && !strings.HasSuffix(peer.IPBlock.CIDR, "/0"):
				x.hosts = append(x.hosts, peer.IPBlock.CIDR)
			case len(others) > 0 && r.Action == policy.ActionAllow:
				x.problems = append(x.problems, fmt.Sprintf("%s %s[%d]: it lists the source together with %s, "+
					"which may be shared or another environment", p, d, i, count.List(others, maxListed)))
			}
		}
	}
}

// changedPeers returns the mapped form of the peers that name the source.
func (x *policyMapper) changedPeers(peers []policy.Peer) (out []policy.Peer) {
	for _, peer := range peers {
		if mapped := x.peer(peer); !reflect.DeepEqual(mapped, peer) {
			out = append(out, mapped)
		}
	}
	return out
}

// renamed replaces the project at the start of a name, or else appends the suffix. The longest project wins.
func (x *policyMapper) renamed(name string) string {
	for _, from := range slices.Backward(slices.Sorted(maps.Keys(x.projects))) {
		if rest, ok := strings.CutPrefix(name, objectName(from)+"-"); ok {
			return objectName(x.projects[from]) + "-" + rest
		}
	}
	return name + x.suffix
}

// supplement returns a policy with the rules of p that name the source, for the target. It isolates no other direction.
func (x *policyMapper) supplement(p policy.Policy) (policy.Policy, bool) {
	out := p
	out.Name += x.suffix
	out.Spec.PolicyTypes, out.Spec.Lookups = nil, nil
	for _, d := range directions {
		var rules []policy.Rule
		rulesApply := p.Isolates(d) || p.Kind != policy.KindNetworkPolicy
		for _, r := range p.Rules(d) {
			r.Peers = x.changedPeers(r.Peers)
			if rulesApply && len(r.Peers) > 0 {
				rules = append(rules, r)
			}
		}
		setRules(&out, d, rules)
		if len(rules) > 0 && p.Isolates(d) {
			out.Spec.PolicyTypes = append(out.Spec.PolicyTypes, policyTypes[d])
		}
	}
	x.noteLabels(&p)
	mapReasons(&p, &out, func(peer policy.Peer, _ policy.Direction) policy.Peer { return x.peer(peer) })
	return out, len(out.Spec.Ingress)+len(out.Spec.Egress) > 0
}

var policyTypes = map[policy.Direction]networkingv1.PolicyType{
	policy.Ingress: networkingv1.PolicyTypeIngress, policy.Egress: networkingv1.PolicyTypeEgress,
}

func setRules(p *policy.Policy, d policy.Direction, rules []policy.Rule) {
	if d == policy.Ingress {
		p.Spec.Ingress = rules
	} else {
		p.Spec.Egress = rules
	}
}

// noteLabels notes a policy that selects namespaces by another label than their name.
func (x *policyMapper) noteLabels(p *policy.Policy) {
	selectors := []*metav1.LabelSelector{p.Spec.NamespaceSelector}
	for _, r := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
		for _, peer := range r.Peers {
			selectors = append(selectors, peer.NamespaceSelector)
		}
	}
	for _, s := range selectors {
		if len(x.namespaces) > 0 && mentions(s, func(key string) bool { return key != corev1.LabelMetadataName }) {
			x.notes = append(x.notes,
				p.Key().String()+" selects namespaces by a label, which is not mapped; check that it fits the target")
		}
	}
}
