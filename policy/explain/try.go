package explain

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ruleMatches reports whether a rule matches the connection. It evaluates the rule alone, as an
// Allow rule of a native policy or, if p is in a tier, of the admin tier.
func (a *explainer) ruleMatches(p *policy.Policy, r policy.Rule) bool {
	return a.ruleMatchesOn(p, a.dir, r, a.c)
}

func (a *explainer) ruleMatchesOn(p *policy.Policy, dir policy.Direction, r policy.Rule, c policy.Connection) bool {
	r.Action = policy.ActionAllow
	r.Expires = time.Time{}
	alone := policy.Policy{Kind: policy.KindPolicy, Namespace: a.subject.Namespace, Name: "tried"}
	alone.Spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeIngress, networkingv1.PolicyTypeEgress}
	if p.Spec.Tier != policy.NamespaceTier {
		alone.Kind = policy.KindClusterNetworkPolicy
		alone.Namespace = ""
		alone.Spec = policy.Spec{Tier: policy.AdminTier, NamespaceSelector: &metav1.LabelSelector{}}
	}
	policies := []policy.Policy{withRules(alone, dir, []policy.Rule{r})}
	for _, x := range r.Peers {
		g := a.set.Find(policy.Key{Kind: policy.KindAddressGroup, Name: x.AddressGroup})
		if g != nil && !slices.ContainsFunc(policies, func(p policy.Policy) bool { return p.Key() == g.Key() }) {
			policies = append(policies, *g)
		}
	}
	set, err := policy.NewSet(policies...)
	if err != nil {
		return false // the modified rule is invalid
	}
	side := a.evaluate(set, c).Side(dir)
	return side.Verdict == policy.Allow && side.Rule == name(&alone, dir, 0)
}

func withoutPorts(r policy.Rule) policy.Rule {
	r.Ports = nil
	return r
}

func withoutPeers(r policy.Rule) policy.Rule {
	r.Peers = nil
	return r
}

// nearPeer explains why a peer of the rule narrowly fails to match the other end. It returns "" if
// no peer comes close.
func (a *explainer) nearPeer(p *policy.Policy, r policy.Rule) string {
	for _, peer := range r.Peers {
		if why := a.peerMismatch(p, r, peer); why != "" {
			return why
		}
	}
	return ""
}

// peerMismatch is nearPeer for one peer of the rule.
func (a *explainer) peerMismatch(p *policy.Policy, r policy.Rule, peer policy.Peer) string {
	matchesWith := func(modified policy.Peer) bool {
		r.Peers = []policy.Peer{modified} // r is a copy, so the policy is unchanged
		return a.ruleMatches(p, r)
	}
	if peer.External && matchesWith(policy.Peer{IPBlock: peer.IPBlock, AddressGroup: peer.AddressGroup}) {
		return fmt.Sprintf("matches only external addresses, and %s is %s", a.otherName(),
			directory.WordsOf(a.view).Choose("in the cluster", "not external"))
	}
	_, isHost := HostPeer(a.view, a.other().Addr, a.c.Port)
	switch {
	case isHost && peer.Network == policy.NetworkWorld && a.dir == policy.Egress:
		return "allowing egress to network: world excludes nodes and the API server"
	case peer.IPBlock != nil:
		return a.blockMismatch(peer.IPBlock, matchesWith)
	case peer.PodSelector != nil || peer.NamespaceSelector != nil:
		return a.selectorMismatch(p, peer, matchesWith)
	}
	return ""
}

// blockMismatch names the exception without which a block would match, or returns "".
func (a *explainer) blockMismatch(block *networkingv1.IPBlock, matchesWith func(policy.Peer) bool) string {
	for _, except := range block.Except {
		wider := *block
		wider.Except = slices.DeleteFunc(slices.Clone(block.Except), func(e string) bool { return e == except })
		if matchesWith(policy.Peer{IPBlock: &wider}) {
			return fmt.Sprintf("except %s of %s takes %s out", except, block.CIDR, a.otherName())
		}
	}
	return ""
}

// selectorMismatch names the one condition without which the selectors of a peer would match, or returns "".
func (a *explainer) selectorMismatch(p *policy.Policy, peer policy.Peer, matchesWith func(policy.Peer) bool) string {
	if peer.NamespaceSelector == nil {
		wider := peer
		wider.NamespaceSelector = &metav1.LabelSelector{}
		if matchesWith(wider) {
			return fmt.Sprintf("has no namespaceSelector, so it matches only pods in namespace %s, not in %s",
				a.subject.Namespace, a.otherName())
		}
	}
	other := &identity.Workload{}
	namespace := a.otherName()
	if w := a.other().Workload; w != nil {
		other = w
		namespace = "namespace " + w.Namespace
	}
	for _, v := range withoutOneTerm(peer.PodSelector) {
		wider := peer
		wider.PodSelector = v.selector
		if matchesWith(wider) {
			return fmt.Sprintf("requires label %s, but %s has %s", v.term, a.otherName(), labelText(p.PodLabels(other), v.key))
		}
	}
	for _, v := range withoutOneTerm(peer.NamespaceSelector) {
		wider := peer
		wider.NamespaceSelector = v.selector
		if matchesWith(wider) {
			return fmt.Sprintf("requires namespace label %s, but %s has %s",
				v.term, namespace, labelText(other.NamespaceLabels, v.key))
		}
	}
	return ""
}

// variant is a selector with one term removed.
type variant struct {
	selector *metav1.LabelSelector
	key      string // of the removed term
	term     string // the removed term, formatted
}

func withoutOneTerm(s *metav1.LabelSelector) []variant {
	if s == nil {
		return nil
	}
	var out []variant
	for _, k := range slices.Sorted(maps.Keys(s.MatchLabels)) {
		wider := s.DeepCopy()
		delete(wider.MatchLabels, k)
		out = append(out, variant{wider, k, k + "=" + s.MatchLabels[k]})
	}
	for i, e := range s.MatchExpressions {
		wider := s.DeepCopy()
		wider.MatchExpressions = slices.Delete(wider.MatchExpressions, i, i+1)
		removed := metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{e}}
		out = append(out, variant{wider, e.Key, metav1.FormatLabelSelector(&removed)})
	}
	return out
}

func labelText(l identity.Labels, key string) string {
	if value, ok := l[key]; ok {
		return key + "=" + value
	}
	return "no such label"
}

// nearSubject finds a rule that would allow the connection, in a policy whose podSelector fails to
// match this end by a single term.
func (a *explainer) nearSubject(p *policy.Policy) []Rule {
	if p.Spec.Tier != policy.NamespaceTier || p.Namespace != a.subject.Namespace {
		return nil
	}
	for _, wider := range withoutOneTerm(&p.Spec.PodSelector) {
		if !effect.MatchesPod(wider.selector, a.subject, p.Native()) {
			continue
		}
		for i, r := range p.Rules(a.dir) {
			if r.Action == policy.ActionAllow && a.ruleMatches(p, r) {
				why := fmt.Sprintf("would allow it, but its policy selects %s, and %s has %s",
					wider.term, directory.WorkloadName(a.subject), labelText(p.PodLabels(a.subject), wider.key))
				return []Rule{nearMiss(p, a.dir, i, why)}
			}
		}
	}
	return nil
}

// wrongDirection finds a rule that would allow the connection if it were written for the other
// direction.
func (a *explainer) wrongDirection(p *policy.Policy) []Rule {
	reversed := a.c
	reversed.Client = a.c.Server
	reversed.Server = a.c.Client
	d := opposite(a.dir)
	for i, r := range p.Rules(d) {
		if r.Action == policy.ActionAllow && len(r.Peers) > 0 && a.ruleMatchesOn(p, d, r, reversed) {
			why := fmt.Sprintf("allows the other direction: it is %s, and this is %s of %s",
				d, a.dir, directory.WorkloadName(a.subject))
			return []Rule{nearMiss(p, d, i, why)}
		}
	}
	return nil
}

func nearMiss(p *policy.Policy, d policy.Direction, i int, why string) Rule {
	return Rule{
		Rule:   name(p, d, i),
		Source: p.At(path(d, i)),
		Action: p.Rules(d)[i].Action.String(),
		Match:  Near,
		Why:    why,
	}
}

func name(p *policy.Policy, d policy.Direction, i int) string {
	return fmt.Sprintf("%s %s[%d]", p, d, i)
}

func path(d policy.Direction, i int) string { return fmt.Sprintf("spec.%s[%d]", d, i) }

func (a *explainer) other() identity.Peer {
	if a.dir == policy.Egress {
		return a.c.Server
	}
	return a.c.Client
}

func (a *explainer) otherName() string { return NameOf(a.other()) }

func portName(c policy.Connection) string {
	if c.Protocol.IsICMP() {
		return fmt.Sprintf("%s type %d", c.Protocol, c.Port)
	}
	if !c.Protocol.HasPorts() {
		return "protocol " + c.Protocol.Name()
	}
	return fmt.Sprintf("%s/%d", c.Protocol, c.Port)
}

func ports(r policy.Rule) string {
	var out []string
	for _, p := range r.Ports {
		out = append(out, p.String())
	}
	return strings.Join(out, ", ")
}

func withRules(p policy.Policy, d policy.Direction, rules []policy.Rule) policy.Policy {
	if d == policy.Ingress {
		p.Spec.Ingress = rules
	} else {
		p.Spec.Egress = rules
	}
	return p
}
