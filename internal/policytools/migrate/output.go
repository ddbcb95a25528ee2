package migrate

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// defaultPriority is the priority of NetworkPolicies and the highest that a namespaced Policy can have.
const defaultPriority = 1000

// Limits of the output for one object. Every alternative of its subject repeats every alternative of its peers.
const (
	maxDocuments  = 1000
	maxConditions = 20_000
)

// target identifies the output document that a rule belongs to. One object needs several documents if
// its rules differ in any of these.
type target struct {
	subject  term
	priority int32
	isolate  bool
}

// emit adds rules to the target's document and, if the target isolates, isolates the direction.
func (o *object) emit(t target, dir policy.Direction, rules ...policy.Rule) {
	hasEffect := t.isolate || len(rules) > 0
	if !hasEffect || o.Status >= NotConvertible {
		return
	}
	spec := &o.document(t).Spec
	list := &spec.Ingress
	policyType := networkingv1.PolicyTypeIngress
	if dir == policy.Egress {
		list = &spec.Egress
		policyType = networkingv1.PolicyTypeEgress
	}
	for _, r := range rules {
		o.size += conditions(r)
		if o.size > maxConditions {
			o.root.report(NotConvertible, "expands to more than %d conditions; use fewer alternatives in its selectors, or split it",
				maxConditions)
			return
		}
		r.Peers = simplify(r.Peers)
		*list = append(*list, r)
	}
	if t.isolate && !slices.Contains(spec.PolicyTypes, policyType) {
		spec.PolicyTypes = append(spec.PolicyTypes, policyType)
	}
}

// conditions returns the number of peers, ports and label requirements of a rule.
func conditions(r policy.Rule) int {
	n := len(r.Peers) + len(r.Ports)
	for _, p := range r.Peers {
		n += selectorConditions(p.PodSelector) + selectorConditions(p.NamespaceSelector)
		if p.IPBlock != nil {
			n += len(p.IPBlock.Except)
		}
	}
	return n
}

func selectorConditions(s *metav1.LabelSelector) int {
	if s == nil {
		return 0
	}
	n := len(s.MatchLabels)
	for _, e := range s.MatchExpressions {
		n += max(len(e.Values), 1)
	}
	return n
}

// document finds or creates the target's document.
func (o *object) document(t target) *policy.Policy {
	pods, namespaces := t.subject.selectors()
	p := policy.Policy{
		Kind: policy.KindGlobalPolicy,
		Spec: policy.Spec{PodSelector: *pods, NamespaceSelector: namespaces, NoIsolation: !t.isolate},
	}
	if t.priority != defaultPriority {
		p.Spec.Priority = t.priority
	}
	if o.isOwnNamespace(namespaces) && t.priority <= defaultPriority {
		p.Kind = policy.KindPolicy
		p.Namespace = o.Namespace
		p.Spec.NamespaceSelector = nil
	}
	key, _ := json.Marshal([]any{pods, namespaces, t.priority, t.isolate}) // plain data
	if i, ok := o.documents[string(key)]; ok {
		return &o.Policies[i]
	}
	o.documents[string(key)] = len(o.Policies)
	o.Policies = append(o.Policies, p)
	if len(o.Policies) > maxDocuments {
		o.root.report(NotConvertible, "needs more than %d policies; split it", maxDocuments)
	}
	return &o.Policies[len(o.Policies)-1]
}

// everyone returns peers that match all addresses. During conversion, an empty list matches nothing.
func everyone() []policy.Peer { return blockPeers(identity.Everything, nil, false) }

// simplify removes duplicate peers. It returns nil, which in a native rule means all, if they include everyone.
func simplify(peers []policy.Peer) []policy.Peer {
	key := func(p policy.Peer) string {
		text, _ := json.Marshal(p) // plain data
		return string(text)
	}
	seen := map[string]bool{}
	var out []policy.Peer
	for _, p := range peers {
		if k := key(p); !seen[k] {
			seen[k] = true
			out = append(out, p)
		}
	}
	if all := everyone(); seen[key(all[0])] && seen[key(all[1])] {
		return nil
	}
	return out
}

// portRange returns the ports or ICMP types from low to high.
func portRange(protocol identity.Protocol, low, high int) policy.Port {
	p := policy.PortNumber(protocol, uint16(low))
	if high > low {
		end := int32(high)
		p.EndPort = &end
	}
	return p
}

// finish names and validates the object's documents, and discards them if the conversion failed.
func (c *Converter) finish(o *object) {
	for i := 0; i < len(o.Policies) && o.Status < NotConvertible; i++ {
		p := &o.Policies[i]
		c.name(o, p)
		p.Labels = o.labels()
		if _, err := policy.Marshal(*p); err != nil {
			o.root.report(NotConvertible, "the result is not valid: %s", err)
		}
	}
	if o.Status >= NotConvertible {
		o.Policies = nil
	}
}

// comment states the status, and each difference, above the object's documents.
func (o *object) comment() {
	lines := []string{fmt.Sprintf("Converted from %s: %s.", o.Key(), o.Status)}
	for _, r := range o.Reasons {
		if r.Status != Exact {
			lines = append(lines, r.Field+": "+r.Text)
		}
	}
	for i := range o.Policies {
		o.Policies[i].Comment = lines
	}
}

// name gives a document the object's name, with a number appended if that is taken.
func (c *Converter) name(o *object, p *policy.Policy) {
	base := strings.ToLower(strings.ReplaceAll(o.Name, "_", "-"))
	if p.Namespace != o.Namespace {
		base = o.Namespace + "." + base
	}
	p.Name = base
	for n := 2; c.names[p.Key()]; n++ {
		p.Name = fmt.Sprintf("%s-%d", base, n)
	}
	c.names[p.Key()] = true
}
