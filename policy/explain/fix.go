package explain

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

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
			namespaced := p.Kind == policy.KindNetworkPolicy || p.Kind == policy.KindPolicy
			if !namespaced || a.selectsOthers(p) {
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
	if len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
		return true
	}
	return slices.ContainsFunc(a.view.In(a.subject.Namespace), func(w *identity.Workload) bool {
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
		name = w.Service.Name
		if w.Namespace != a.subject.Namespace {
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
			if name(p, a.dir, i) == rule {
				return a.overrideRule(p, i)
			}
		}
	}
	return nil
}

// defaultPriority is the priority of a namespaced policy that sets none, and the highest that it can have.
const defaultPriority = 1000

// overrideRule is overrideDeny for rule i of p.
func (a *explainer) overrideRule(p *policy.Policy, i int) *Fix {
	text := fmt.Sprintf("%s denies it: remove %s from that rule, or allow it in a policy with higher precedence",
		where(p, path(a.dir, i)), a.otherName())
	if p.Spec.Tier != policy.NamespaceTier {
		return &Fix{Text: text + " (a rule before it in the " + p.Spec.Tier.String() + " tier)"}
	}
	if len(a.set.Selecting(a.subject, a.dir)) == 0 {
		return &Fix{Text: text} // do not propose a policy: one that allows the connection would isolate the workload
	}
	priority := cmp.Or(p.Spec.Priority, defaultPriority) - 1
	priority = min(max(priority, 1), defaultPriority)
	out := policy.Policy{Kind: policy.KindPolicy, Namespace: a.subject.Namespace, Name: p.Name + "-exception"}
	out.Spec = policy.Spec{PodSelector: a.selectorOf(a.subject), Priority: priority}
	a.allowOnly(&out)
	if !a.allows(out) {
		return &Fix{Text: text}
	}
	return &Fix{Text: text, YAML: document(out)}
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
		// Omit the expired rules, because Set.With would make them effective again.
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
	rule := policy.Rule{Peers: []policy.Peer{a.peerOf(p)}, Ports: []policy.Port{a.port()}}
	*p = withRules(*p, a.dir, []policy.Rule{rule})
	p.Spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}
	if a.dir == policy.Egress {
		p.Spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeEgress}
	}
}

// withRule returns a copy of p in which r replaces rule i of the explained direction.
func (a *explainer) withRule(p *policy.Policy, i int, r policy.Rule) policy.Policy {
	rules := slices.Clone(p.Rules(a.dir))
	rules[i] = r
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

// addPort proposes adding the port to a rule of p that allows only the other end.
func (a *explainer) addPort(p *policy.Policy) *Fix {
	for i, r := range p.Rules(a.dir) {
		if r.Action != policy.ActionAllow || len(r.Ports) == 0 || a.expired(p, i) {
			continue
		}
		if !a.ruleMatches(p, withoutPorts(r)) || a.admitsOthers(p, r.Peers) {
			continue
		}
		port := a.port()
		r.Ports = append(slices.Clone(r.Ports), port)
		if a.allows(a.withRule(p, i, r)) {
			return &Fix{Text: "add to " + where(p, path(a.dir, i)+".ports"), YAML: snippet([]any{portYAML(port)})}
		}
	}
	return nil
}

func onePort(ports []policy.Port) bool {
	return len(ports) == 1 && ports[0].Port != nil && ports[0].EndPort == nil
}

// addPeer proposes adding the other end to a rule of p that allows only the connection's port.
func (a *explainer) addPeer(p *policy.Policy) *Fix {
	for i, r := range p.Rules(a.dir) {
		if r.Action != policy.ActionAllow || len(r.Peers) == 0 || a.expired(p, i) {
			continue
		}
		if !a.ruleMatches(p, withoutPeers(r)) || !onePort(r.Ports) {
			continue
		}
		peer := a.peerOf(p)
		r.Peers = append(slices.Clone(r.Peers), peer)
		if a.allows(a.withRule(p, i, r)) {
			return &Fix{Text: "add to " + where(p, path(a.dir, i)+"."+fromOrTo(a.dir)), YAML: snippet([]any{peerYAML(peer)})}
		}
	}
	return nil
}

// addRule proposes adding a rule for the connection to p.
func (a *explainer) addRule(p *policy.Policy) *Fix {
	peer := a.peerOf(p)
	port := a.port()
	r := policy.Rule{Peers: []policy.Peer{peer}, Ports: []policy.Port{port}}
	out := withRules(*p, a.dir, append(slices.Clone(p.Rules(a.dir)), r))
	wouldIsolateEgress := a.dir == policy.Egress && len(p.Spec.PolicyTypes) == 0 && len(p.Spec.Egress) == 0
	if wouldIsolateEgress || !a.allows(out) {
		return nil
	}
	rule := map[string]any{fromOrTo(a.dir): []any{peerYAML(peer)}, "ports": []any{portYAML(port)}}
	return &Fix{Text: "add to " + where(p, "spec."+a.dir.String()), YAML: snippet([]any{rule})}
}

func (a *explainer) port() policy.Port { return policy.PortNumber(a.c.Protocol, a.c.Port) }
