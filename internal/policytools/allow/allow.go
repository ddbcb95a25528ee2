// Package allow writes the rules that a declared call lacks. A [Planner] returns an [Edit] for each end that denies the
// call by default. It never overrides a Deny rule, and never isolates a direction that is open.
package allow

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/internal/servicename"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Call is a connection between two workloads, either of which may be a stand-in.
type Call struct {
	Client, Server *identity.Workload
	Protocol       identity.Protocol
	Port           uint16
}

// Connection returns the call in the form that policies evaluate.
func (c Call) Connection() policy.Connection {
	return policy.Connection{Client: resolve.PodPeer(c.Client), Server: resolve.PodPeer(c.Server), Protocol: c.Protocol, Port: c.Port}
}

// Edit adds one rule to a policy, which may not exist yet.
type Edit struct {
	Key       policy.Key
	Direction string // "ingress" or "egress"
	YAML      string // the policy with only this rule
}

// Apply returns the text that contains the policy, with the rule added unless it is there. An empty
// text means that the policy is new.
func (e Edit) Apply(text string) (string, error) {
	if text == "" {
		return e.YAML, nil
	}
	key := keyIn(text, e.Key)
	if extended, err := policyedit.Extend(text, key, e.YAML); err == nil && extended == text {
		return text, nil
	}
	rules, err := policyedit.Rules([]byte(e.YAML), e.Direction)
	if err != nil {
		return "", err
	}
	return policyedit.Add(text, key.Kind, key.Namespace, key.Name, e.Direction, string(rules))
}

// keyIn returns the key under which a text has a policy. A file may omit the namespace and leave it to kubectl or Helm,
// and the policy is then found under the default namespace. The empty edit only tests whether the key is found.
func keyIn(text string, key policy.Key) policy.Key {
	if _, err := policyedit.Add(text, key.Kind, key.Namespace, key.Name, "ingress", ""); errors.Is(err, policyedit.ErrNotFound) {
		key.Namespace = policy.DefaultNamespace
	}
	return key
}

// Planner plans edits against one set of policies. It is not safe for concurrent use.
type Planner struct {
	Set        *policy.Set
	View       *identity.View
	LabelOrder []string
	Fixed      func(*policy.Policy) bool // reports policies that cannot be edited; nil: none

	selectors map[string]*identity.Selectors // by namespace
}

// Edits returns the edits that allow a call, with reason as their comment, or an error that names the obstacle.
func (p *Planner) Edits(c Call, reason string) (out []Edit, err error) {
	decision := p.Set.Evaluate(p.View, c.Connection())
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		side := decision.Side(d)
		if side.Verdict == policy.Allow {
			continue
		}
		if side.Rule != "" {
			return nil, fmt.Errorf("the rule %s denies it; edit that rule", side.Rule)
		}
		edit, err := p.edit(c, d, reason)
		if err != nil {
			return nil, err
		}
		out = append(out, edit)
	}
	return out, nil
}

// edit returns the edit that allows a call at its end in direction d.
func (p *Planner) edit(c Call, d policy.Direction, reason string) (Edit, error) {
	subject := c.Client
	other := c.Server
	if d == policy.Ingress {
		subject, other = other, subject
	}
	peer := p.peer(other, subject.Namespace)
	target := p.target(subject, d, identity.UsesDerivedLabel(*peer.PodSelector))
	rules := []policy.Rule{{
		Peers:   []policy.Peer{peer},
		Ports:   []policy.Port{policy.PortNumber(c.Protocol, c.Port)},
		Comment: []string{quote.Text(reason)},
	}}
	if d == policy.Ingress {
		target.Spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}
		target.Spec.Ingress = rules
	} else {
		target.Spec.PolicyTypes = []networkingv1.PolicyType{networkingv1.PolicyTypeEgress}
		target.Spec.Egress = rules
	}
	text, err := policy.MarshalShort(target)
	return Edit{Key: target.Key(), Direction: d.String(), YAML: string(text)}, err
}

func (p *Planner) peer(w *identity.Workload, from string) policy.Peer {
	pods := p.selector(w)
	peer := policy.Peer{PodSelector: &pods}
	if w.Namespace != from {
		peer.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: w.Namespace}}
	}
	return peer
}

// selector selects the service of a workload, or the labels of a stand-in for an unknown service.
func (p *Planner) selector(w *identity.Workload) metav1.LabelSelector {
	if p.View.Remembered(w.Service) == nil && len(w.Labels) > 0 {
		return metav1.LabelSelector{MatchLabels: w.Labels}
	}
	if p.selectors == nil {
		p.selectors = map[string]*identity.Selectors{}
	}
	if p.selectors[w.Namespace] == nil {
		p.selectors[w.Namespace] = p.View.Selectors(w.Namespace, p.LabelOrder)
	}
	return p.selectors[w.Namespace].Native(w.Service)
}

// notInName matches what the name of a Kubernetes object cannot contain.
var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// target returns the policy that receives the rule, without its rules. It prefers an existing policy that selects only
// the service of w, and otherwise creates one. nativeOnly excludes Kubernetes NetworkPolicies.
func (p *Planner) target(w *identity.Workload, d policy.Direction, nativeOnly bool) policy.Policy {
	for _, own := range p.Set.Selecting(w, d) {
		suitable := own.Kind == policy.KindPolicy || (own.Kind == policy.KindNetworkPolicy && !nativeOnly)
		if suitable && p.editable(own, d) && !p.selectsOthers(own, w) {
			spec := policy.Spec{PodSelector: own.Spec.PodSelector}
			return policy.Policy{Kind: own.Kind, Namespace: own.Namespace, Name: own.Name, Spec: spec}
		}
	}
	selector := p.selector(w)
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(w.Service.Name), "-")+"-"+d.String(), "-")
	out := policy.Policy{Kind: policy.KindPolicy, Namespace: w.Namespace, Name: name, Spec: policy.Spec{PodSelector: selector}}
	for n := 2; p.exists(out.Key()); n++ {
		out.Name = name + "-" + strconv.Itoa(n)
	}
	return out
}

func (p *Planner) exists(key policy.Key) bool {
	return slices.ContainsFunc(p.Set.Policies(), func(other *policy.Policy) bool { return other.Key() == key })
}

// editable is false for a policy in flow style, into which no line can be inserted.
func (p *Planner) editable(own *policy.Policy, d policy.Direction) bool {
	key := keyIn(own.Text, own.Key())
	_, err := policyedit.Add(own.Text, key.Kind, key.Namespace, key.Name, d.String(), "- {}\n")
	return err == nil && (p.Fixed == nil || !p.Fixed(own))
}

// selectsOthers reports whether a policy may select other services than that of w.
func (p *Planner) selectsOthers(own *policy.Policy, w *identity.Workload) bool {
	selector, err := metav1.LabelSelectorAsSelector(&own.Spec.PodSelector)
	if err != nil || SelectsAll(own) {
		return true
	}
	return slices.ContainsFunc(p.View.In(w.Namespace), func(other *identity.Workload) bool {
		return other.Service != w.Service && selector.Matches(labels.Set(own.PodLabels(other)))
	})
}

// SelectsAll reports whether a policy is for whole namespaces or a whole project, and thus for no particular service.
func SelectsAll(p *policy.Policy) bool {
	if p.Namespace == "" {
		return true
	}
	s := p.Spec.PodSelector
	ofProject := len(s.MatchLabels) == 1 && servicename.Project(s.MatchLabels) != ""
	return len(s.MatchExpressions) == 0 && (len(s.MatchLabels) == 0 || ofProject)
}
