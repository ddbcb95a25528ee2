package explain

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// fix returns the smallest change that allows the connection and nothing else. It tries adding a
// port to a rule for only this peer, adding a peer to a rule for only this port, and adding a rule.
// It does not extend a policy that also selects other services, and leaves a matching Deny rule to
// the user.
func (a *explainer) fix(d policy.SideDecision) *Fix {
	if d.Rule != "" {
		return a.overrideDeny(d.Rule)
	}
	for _, try := range []func(p *policy.Policy) *Fix{a.renew, a.addPort, a.addPeer, a.addRule} {
		for _, p := range a.set.Selecting(a.subject, a.dir) {
			if p.Kind != policy.KindNetworkPolicy && p.Kind != policy.KindPolicy || a.selectsOthers(p) {
				continue
			}
			if f := try(p); f != nil {
				return f
			}
		}
	}
	return a.addPolicy()
}

// selectsOthers reports whether a policy selects more than this end's service.
func (a *explainer) selectsOthers(p *policy.Policy) bool {
	s := &p.Spec.PodSelector
	return len(s.MatchLabels)+len(s.MatchExpressions) == 0 || slices.ContainsFunc(a.view.In(a.subject.Namespace), func(w *identity.Workload) bool {
		return w.Service != a.subject.Service && !w.HostNetwork && selects(s, p.PodLabels(w))
	})
}

// addPolicy proposes a policy for only this connection. It is used if the existing ones also select other services, or
// if their kinds cannot express it, as with ICMP.
func (a *explainer) addPolicy() *Fix {
	selector := a.selectorOf(a.subject)
	for _, p := range a.set.Selecting(a.subject, a.dir) {
		out := policy.Policy{Kind: policy.KindPolicy, Namespace: a.subject.Namespace, Name: a.connectionName()}
		out.Spec = policy.Spec{PodSelector: selector}
		if p.Kind == policy.KindNetworkPolicy && a.c.Protocol.HasPorts() && !a.needsDerivedLabel() {
			out.Kind = p.Kind
		}
		a.allowOnly(&out)
		if a.allows(out) {
			return &Fix{Text: fmt.Sprintf("add a policy beside %s", p.Key()), YAML: document(out)}
		}
	}
	return nil
}

// needsDerivedLabel reports whether only a native policy can select one of the two ends.
func (a *explainer) needsDerivedLabel() bool {
	return slices.ContainsFunc([]*identity.Workload{a.subject, a.other().Workload}, func(w *identity.Workload) bool {
		return w != nil && !w.HostNetwork && identity.UsesDerivedLabel(a.selectorOf(w))
	})
}

// notInNames matches the characters that Kubernetes does not allow in names. Service names from
// other runtimes may contain them.
var notInNames = regexp.MustCompile(`[^a-z0-9.-]+`)

// connectionName returns a policy name that is unique to the connection, such as "cart-from-web-tcp-8080".
func (a *explainer) connectionName() string {
	o := a.other()
	name := o.Addr.String()
	if w := o.Workload; w != nil && !w.HostNetwork {
		if name = w.Service.Name; w.Namespace != a.subject.Namespace {
			name = w.Namespace + "-" + name
		}
	}
	name = fmt.Sprintf("%s-%s-%s-%s-%d", a.subject.Service.Name, fromOrTo(a.dir), name, a.c.Protocol, a.c.Port)
	return strings.TrimLeft(notInNames.ReplaceAllString(strings.ToLower(name), "-"), "-.")
}

// overrideDeny returns a fix that names the Deny rule and, if possible, proposes a policy that
// overrides it.
func (a *explainer) overrideDeny(rule string) *Fix {
	for _, p := range a.set.Policies() {
		for i := range p.Rules(a.dir) {
			if name(p, a.dir, i) != rule {
				continue
			}
			text := fmt.Sprintf("%s denies it: remove %s from that rule, or allow it in a policy with higher precedence", where(p, path(a.dir, i)), a.otherName())
			if p.Spec.Tier != policy.NamespaceTier {
				return &Fix{Text: text + " (a rule before it in the " + p.Spec.Tier.String() + " tier)"}
			}
			if len(a.set.Selecting(a.subject, a.dir)) == 0 {
				return &Fix{Text: text} // do not propose a policy: one that allows the connection would isolate the workload
			}
			out := policy.Policy{Kind: policy.KindPolicy, Namespace: a.subject.Namespace, Name: p.Name + "-exception"}
			out.Spec = policy.Spec{PodSelector: a.selectorOf(a.subject), Priority: min(max(cmp.Or(p.Spec.Priority, 1000)-1, 1), 1000)}
			a.allowOnly(&out)
			if !a.allows(out) {
				return &Fix{Text: text}
			}
			return &Fix{Text: text, YAML: document(out)}
		}
	}
	return nil
}

func document(p policy.Policy) string {
	b, err := policy.Marshal(p)
	if err != nil {
		return ""
	}
	return string(b)
}

// expired reports whether a rule has expired.
func (a *explainer) expired(p *policy.Policy, i int) bool {
	return !p.Rules(a.dir)[i].Expires.IsZero() && a.set.Expired(p, a.dir, i)
}

// renew proposes extending an expired rule of p that would allow the connection. It returns nil if there is none.
func (a *explainer) renew(p *policy.Policy) *Fix {
	for i, r := range p.Rules(a.dir) {
		if r.Action == policy.ActionAllow && a.expired(p, i) && a.ruleMatches(p, r) {
			return &Fix{Text: "extend the expiry of " + where(p, path(a.dir, i)+".expires")}
		}
	}
	return nil
}

// allows reports whether this end allows the connection once a policy is added to the set.
func (a *explainer) allows(p policy.Policy) bool {
	if old := a.set.Find(p.Key()); old != nil {
		var rules []policy.Rule
		for i, r := range p.Rules(a.dir) {
			if i >= len(old.Rules(a.dir)) || !a.expired(old, i) {
				rules = append(rules, r)
			}
		}
		p = withRules(p, a.dir, rules)
	}
	next, err := a.set.With(p)
	return err == nil && a.evaluate(next, a.c).Side(a.dir).Verdict == policy.Allow
}

// allowOnly gives p a single rule, which allows the connection, and makes it isolate this direction.
func (a *explainer) allowOnly(p *policy.Policy) {
	*p = withRules(*p, a.dir, []policy.Rule{{Peers: []policy.Peer{a.peerOf(p)}, Ports: []policy.Port{a.port()}}})
	p.Spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}
	if a.dir == policy.Egress {
		p.Spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeEgress}
	}
}

// changed returns a copy of p with change applied to rule i of the asker's direction.
func (a *explainer) changed(p *policy.Policy, i int, change func(*policy.Rule)) policy.Policy {
	rules := slices.Clone(p.Rules(a.dir))
	change(&rules[i])
	return withRules(*p, a.dir, rules)
}

func withRules(p policy.Policy, d policy.Direction, rules []policy.Rule) policy.Policy {
	if d == policy.Ingress {
		p.Spec.Ingress = rules
	} else {
		p.Spec.Egress = rules
	}
	return p
}

func (a *explainer) addPort(p *policy.Policy) *Fix {
	for i, r := range p.Rules(a.dir) {
		if r.Action != policy.ActionAllow || len(r.Ports) == 0 || a.expired(p, i) || !a.ruleMatches(p, withoutPorts(r)) || a.admitsOthers(p, r.Peers) {
			continue
		}
		port := a.port()
		if a.allows(a.changed(p, i, func(r *policy.Rule) { r.Ports = append(slices.Clone(r.Ports), port) })) {
			return &Fix{Text: "add to " + where(p, path(a.dir, i)+".ports"), YAML: snippet([]any{portYAML(port)})}
		}
	}
	return nil
}

// admitsOthers reports whether peers match more than the other end's service or address.
func (a *explainer) admitsOthers(p *policy.Policy, peers []policy.Peer) bool {
	if len(peers) != 1 {
		return true
	}
	peer := peers[0]
	//exhaustive:enforce
	switch peer.Kind() {
	case policy.PeerNodes, policy.PeerAddressGroup:
		return true
	case policy.PeerIPBlock:
		return peer.IPBlock.CIDR != identity.Single(a.other().Addr).String()
	case policy.PeerPods:
		return a.other().Workload == nil || a.selectsMore(p, peer)
	case policy.PeerNetwork:
		return !slices.Contains([]string{policy.NetworkNode, policy.NetworkDNS, policy.NetworkMetadata}, peer.Network)
	case policy.PeerService, policy.PeerDNSName, policy.PeerAPIServer, policy.PeerNone:
	}
	return false
}

// selectsMore reports whether a peer's selectors match more than the other end's service.
func (a *explainer) selectsMore(p *policy.Policy, peer policy.Peer) bool {
	s := peer.PodSelector
	if s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
		return true
	}
	among := a.view.Workloads
	if peer.NamespaceSelector == nil {
		among = a.view.In(p.Namespace)
	}
	return slices.ContainsFunc(among, func(w *identity.Workload) bool {
		return w.Service != a.other().Workload.Service && !w.HostNetwork && selects(s, p.PodLabels(w)) &&
			(peer.NamespaceSelector == nil || selects(peer.NamespaceSelector, w.NamespaceLabels))
	})
}

func onePort(ports []policy.Port) bool {
	return len(ports) == 1 && ports[0].Port != nil && ports[0].EndPort == nil
}

func (a *explainer) addPeer(p *policy.Policy) *Fix {
	for i, r := range p.Rules(a.dir) {
		if r.Action != policy.ActionAllow || len(r.Peers) == 0 || a.expired(p, i) || !a.ruleMatches(p, withoutPeers(r)) || !onePort(r.Ports) {
			continue
		}
		peer := a.peerOf(p)
		if a.allows(a.changed(p, i, func(r *policy.Rule) { r.Peers = append(slices.Clone(r.Peers), peer) })) {
			return &Fix{Text: "add to " + where(p, path(a.dir, i)+"."+fromOrTo(a.dir)), YAML: snippet([]any{peerYAML(peer)})}
		}
	}
	return nil
}

func (a *explainer) addRule(p *policy.Policy) *Fix {
	peer := a.peerOf(p)
	port := a.port()
	r := policy.Rule{Peers: []policy.Peer{peer}, Ports: []policy.Port{port}}
	out := withRules(*p, a.dir, append(slices.Clone(p.Rules(a.dir)), r))
	if len(p.Spec.PolicyTypes) == 0 && a.dir == policy.Egress && len(p.Spec.Egress) == 0 || !a.allows(out) {
		return nil
	}
	rule := map[string]any{fromOrTo(a.dir): []any{peerYAML(peer)}, "ports": []any{portYAML(port)}}
	return &Fix{Text: "add to " + where(p, "spec."+a.dir.String()), YAML: snippet([]any{rule})}
}

func fromOrTo(d policy.Direction) string {
	if d == policy.Ingress {
		return "from"
	}
	return "to"
}

// where describes a field of a policy, including its file position if known.
func where(p *policy.Policy, field string) string {
	text := fmt.Sprintf("%s of %s", field, p.Key())
	if at := p.At(field); at != "" {
		text += " (" + at + ")"
	}
	return text
}

func (a *explainer) port() policy.Port { return policy.PortNumber(a.c.Protocol, a.c.Port) }

// peerOf returns a peer for the other end that is valid in p. For a workload, the peer selects its
// service, and its namespace if that differs from the policy's. Any other end is selected as a
// node, as the API server or by address.
func (a *explainer) peerOf(p *policy.Policy) policy.Peer {
	o := a.other()
	if w := o.Workload; w != nil && !w.HostNetwork {
		selector := a.selectorOf(w)
		peer := policy.Peer{PodSelector: &selector}
		if w.Namespace != p.Namespace {
			peer.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"kubernetes.io/metadata.name": w.Namespace}}
		}
		return peer
	}
	if peer, ok := HostPeer(a.view, o.Addr, a.c.Port); ok && p.Native() {
		return peer
	}
	return policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: identity.Single(o.Addr).String()}}
}

// HostPeer returns the native peer for an address of the API server or of a node. It selects all nodes,
// because the node at the other end changes when pods move.
func HostPeer(v *identity.View, a netip.Addr, port uint16) (policy.Peer, bool) {
	node := v.NodeAt(a) != ""
	if slices.ContainsFunc(v.APIServer(), func(e identity.Endpoint) bool { return e.Addr == a && (!node || e.Port == port) }) {
		return policy.Peer{APIServer: true}, true
	}
	return policy.Peer{NodeSelector: &metav1.LabelSelector{}}, node
}

// selectorOf returns the selector of a workload's service in a native policy, or the labels of a workload without one.
func (a *explainer) selectorOf(w *identity.Workload) metav1.LabelSelector {
	if a.view.Remembered(w.Service) == nil && len(w.Labels) > 0 {
		return metav1.LabelSelector{MatchLabels: maps.Clone(w.Labels)}
	}
	return a.view.NativeSelectorOf(w.Service, nil)
}

func portYAML(p policy.Port) map[string]any {
	if p.Port == nil {
		return map[string]any{"protocol": int(p.Protocol)}
	}
	return map[string]any{"protocol": p.Protocol.String(), "port": p.Port.IntVal}
}

func peerYAML(p policy.Peer) map[string]any {
	out := map[string]any{}
	if p.PodSelector != nil {
		out["podSelector"] = p.PodSelector
	}
	if p.NamespaceSelector != nil {
		out["namespaceSelector"] = p.NamespaceSelector
	}
	if p.NodeSelector != nil {
		out["nodes"] = p.NodeSelector
	}
	if p.APIServer {
		out["apiServer"] = true
	}
	if p.IPBlock != nil {
		out["ipBlock"] = map[string]any{"cidr": p.IPBlock.CIDR}
	}
	return out
}

func snippet(v any) string {
	b, err := yaml.Marshal(v)
	if err != nil {
		return ""
	}
	return string(b)
}

func selects(s *metav1.LabelSelector, l identity.Labels) bool {
	x, err := metav1.LabelSelectorAsSelector(s)
	return err == nil && x.Matches(labels.Set(l))
}
