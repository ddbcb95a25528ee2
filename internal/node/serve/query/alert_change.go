package query

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// AlertChange computes the rules that would allow or deny the connections of an alert. It changes nothing.
func (q *Service) AlertChange(_ context.Context, r api.AlertChangeRequest) (api.AlertChange, error) {
	selectAlerts := q.Alerting.Select
	if r.Allow {
		selectAlerts = q.Alerting.SelectToAllow
	}
	list, err := selectAlerts(r.ID, r.Servers)
	if err != nil {
		return api.AlertChange{}, err
	}
	now := q.Desired.Snapshot().WithoutQuarantines()
	rules := now.Policies
	c := alertChange{index: q.Index, state: now, view: now.View, set: rules.Set, id: r.ID}
	c.past = c.view.Past(q.Now())
	for _, a := range list {
		if r.Allow {
			for _, change := range a.Details.Changes {
				c.out.Learn = append(c.out.Learn, "in "+a.Client.Service+": "+change)
			}
		}
		for _, e := range alerting.EdgesOf(&a) {
			c.edge(&a, e, r.Allow)
		}
	}
	if r.Allow {
		if err := c.grant(list); err != nil {
			return c.out, err
		}
	}
	if len(c.parts) == 0 && len(c.out.Rules)+len(c.out.Learn)+len(c.out.Notes) == 0 {
		return c.out, api.Errorf(api.BadRequest, "alert %s has no connection that a policy could allow or deny", r.ID)
	}
	out, err := c.finish()
	if err == nil {
		err = addRules(rules, &out)
	}
	return out, err
}

// addRules fills in the texts of the policies with the rules of a change added to them.
func addRules(snap *desired.Policies, change *api.AlertChange) error {
	for i, r := range change.Rules {
		files := &change.Files
		current := desired.Policy{}
		if r.Direction != "" {
			current = snap.ByRef[store.PolicyRef{Key: policy.Key{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name}}]
			if current.From != store.SourceAPI {
				change.Rules[i].HeldBy = current.From
				files = &change.Objects
				if current.From != store.SourceKubernetes {
					continue
				}
			}
		}
		name := strings.ToLower(r.Kind) + "-" + r.Namespace + "-" + r.Name + ".yaml"
		at := slices.IndexFunc(*files, func(f api.File) bool { return f.Name == name })
		if at < 0 {
			at = len(*files)
			*files = append(*files, api.File{Name: name, Data: current.Text})
		}
		file := &(*files)[at]
		if r.Direction == "" {
			file.Data = strings.TrimPrefix(file.Data+"\n---\n"+r.YAML, "\n---\n")
			continue
		}
		var err error
		if file.Data, err = policyedit.Add(file.Data, r.Kind, r.Namespace, r.Name, r.Direction, r.YAML); err != nil {
			return fmt.Errorf("add a rule to %s %s/%s: %w", r.Kind, r.Namespace, r.Name, err)
		}
	}
	return nil
}

// alertChange collects rules, grouped by the policy that receives them.
type alertChange struct {
	state *desired.Snapshot
	index *identity.Index
	view  *identity.View
	set   *policy.Set
	past  []*identity.Workload // stand-ins for services without a running workload
	id    string
	parts []alertRules
	out   api.AlertChange
}

type alertRules struct {
	to    policy.Policy // for a new policy, all fields except the rules
	isNew bool
	dir   policy.Direction
	rules []policy.Rule
}

func (c *alertChange) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(c.out.Notes, text) {
		c.out.Notes = append(c.out.Notes, text)
	}
}

// edge adds the rules that one connection needs at each end.
func (c *alertChange) edge(a *alert.Alert, e alert.Edge, allow bool) {
	clients, err1 := alerting.Peers(c.view, alerting.ClientOf(a, e), 0)
	servers, err2 := alerting.Peers(c.view, e.Server, e.Port)
	name := fmt.Sprintf("%s → %s %s/%d", alerting.ClientOf(a, e), e.Server, e.Protocol, e.Port)
	for _, end := range []string{alerting.ClientOf(a, e), e.Server} {
		if addr, err := netip.ParseAddr(end); err == nil {
			if w := c.index.LastOwner(addr, e.Last); w != nil {
				c.note("%s: %s was the address of %s/%s, which has terminated; a rule for it would apply to its next owner", name, addr, w.Namespace, w.Name)
				return
			}
		}
	}
	if err1 != nil || err2 != nil {
		c.note("%s: one of them has no workload now; write the rule by hand", name)
		return
	}
	conn, _, _ := explain.StandIn(len(clients), len(servers), func(i, j int) (policy.Connection, error) { // this function returns no error
		return alerting.ConnectionOf(clients[i], servers[j], e), nil
	}, func(conn policy.Connection) policy.Verdict { // prefer a pair that does not have the wanted verdict yet
		if (c.state.Decide(conn).Verdict == policy.Allow) == allow {
			return policy.Allow
		}
		return policy.Deny
	})
	client := conn.Client
	server := conn.Server
	decision := c.state.Decide(conn)
	switch {
	case allow && decision.Verdict == policy.Allow && e.Verdict == policy.Allow:
		c.out.Learn = append(c.out.Learn, name)
		return
	case decision.Verdict == policy.Allow && allow:
		c.note("%s: the active policies allow it already", name)
		return
	case decision.Verdict != policy.Allow && !allow:
		if e.Verdict == policy.Deny {
			c.note("%s: policy denies it already", name)
		} else {
			c.note("%s: policy denies it already, and the services' modes let it pass: bulkhead mode SERVICE enforce", name)
		}
		return
	}
	for _, end := range []struct {
		dir            policy.Direction
		subject, other identity.Peer
		is             policy.SideDecision
	}{{policy.Egress, client, server, decision.Egress}, {policy.Ingress, server, client, decision.Ingress}} {
		switch {
		case end.subject.Workload == nil:
		case !allow:
			c.deny(end.dir, end.subject.Workload, end.other, e)
			return // either end is enough
		case end.is.Verdict == policy.Allow:
		case end.is.By.Name == alerting.BlockPrefix+c.id:
			c.note("%s: blocked by %s; to unblock it: bulkhead policy delete %s/%s", name, end.is.By, end.is.By.Namespace, end.is.By.Name)
		case end.is.Rule != "":
			c.note("%s: rule %s denies it; edit that rule manually", name, end.is.Rule)
		default:
			c.allow(end.dir, end.subject.Workload, end.other, e)
		}
	}
}

// allow adds a rule to a policy that selects only this service, or to a new one.
func (c *alertChange) allow(dir policy.Direction, w *identity.Workload, other identity.Peer, e alert.Edge) {
	to := policy.Policy{Kind: policy.KindPolicy, Namespace: w.Namespace, Name: w.Service.Name + "-" + c.id,
		Spec: policy.Spec{PodSelector: c.selecting(w)}}
	isNew := true
	for _, p := range c.set.Selecting(w, dir) {
		suitable := p.Kind == policy.KindPolicy || p.Kind == policy.KindNetworkPolicy && c.fitsNetworkPolicy(other, e)
		if suitable && !c.selectsOthers(p, w, dir) && takesRules(p, dir) {
			to = *p
			isNew = false
			break
		}
	}
	peer := c.peerRule(&to, dir, other, e)
	c.add(to, isNew, dir, policy.Rule{Peers: []policy.Peer{peer}, Ports: []policy.Port{policy.PortNumber(e.Protocol, e.Port)}})
	c.explain(dir, w, other, peer, e)
}

// selectsOthers reports whether a policy also selects other services.
func (c *alertChange) selectsOthers(p *policy.Policy, w *identity.Workload, dir policy.Direction) bool {
	s := p.Spec.PodSelector
	return len(s.MatchLabels)+len(s.MatchExpressions) == 0 || slices.ContainsFunc(slices.Concat(c.view.In(w.Namespace), c.past), func(o *identity.Workload) bool {
		return o.Service != w.Service && slices.Contains(c.set.Selecting(o, dir), p)
	})
}

// takesRules reports whether a rule can be inserted into the text of a policy, which flow style may prevent.
func takesRules(p *policy.Policy, dir policy.Direction) bool {
	_, err := policyedit.Add(p.Text, string(p.Kind), p.Namespace, p.Name, dir.String(), "- {}\n")
	return err == nil
}

// deny creates a policy that denies and isolates nothing.
func (c *alertChange) deny(dir policy.Direction, w *identity.Workload, other identity.Peer, e alert.Edge) {
	to := policy.Policy{Kind: policy.KindPolicy, Namespace: w.Namespace, Name: alerting.BlockPrefix + c.id, Spec: policy.Spec{PodSelector: c.selecting(w)}}
	e.Name = "" // only Allow rules may have DNS names
	c.add(to, true, dir, policy.Rule{Action: policy.ActionDeny, Peers: []policy.Peer{c.peerRule(&to, dir, other, e)}, Ports: []policy.Port{policy.PortNumber(e.Protocol, e.Port)}})
}

func (c *alertChange) add(to policy.Policy, isNew bool, dir policy.Direction, r policy.Rule) {
	i := slices.IndexFunc(c.parts, func(p alertRules) bool { return p.to.Key() == to.Key() && p.dir == dir })
	if i < 0 {
		c.parts = append(c.parts, alertRules{to: to, isNew: isNew, dir: dir})
		i = len(c.parts) - 1
	}
	p := &c.parts[i]
	for j := range p.rules { // one rule for all peers of one port
		if reflect.DeepEqual(p.rules[j].Ports, r.Ports) {
			for _, peer := range r.Peers { // several alerts may be about one edge
				if !slices.ContainsFunc(p.rules[j].Peers, func(has policy.Peer) bool { return reflect.DeepEqual(has, peer) }) {
					p.rules[j].Peers = append(p.rules[j].Peers, peer)
				}
			}
			return
		}
	}
	p.rules = append(p.rules, r)
}

// selecting selects the workloads of a service in a native policy, as generated policies do.
func (c *alertChange) selecting(w *identity.Workload) metav1.LabelSelector {
	return c.view.NativeSelectorOf(w.Service, nil)
}

// fitsNetworkPolicy reports whether a NetworkPolicy can express a rule for the other end of an edge.
func (c *alertChange) fitsNetworkPolicy(other identity.Peer, e alert.Edge) bool {
	w := other.Workload
	return e.Protocol.HasPorts() && (w == nil || w.HostNetwork || !identity.UsesDerivedLabel(c.selecting(w)))
}

// peerRule returns a peer for the other end that the kind of the policy supports.
func (c *alertChange) peerRule(p *policy.Policy, dir policy.Direction, other identity.Peer, e alert.Edge) policy.Peer {
	native := p.Kind == policy.KindPolicy
	switch {
	case other.Workload != nil && !other.Workload.HostNetwork:
		s := c.selecting(other.Workload)
		out := policy.Peer{PodSelector: &s}
		if other.Workload.Namespace != p.Namespace {
			out.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"kubernetes.io/metadata.name": other.Workload.Namespace}}
		}
		return out
	case other.Kind == identity.Network && c.view.Networks[other.Network] == nil: // another node or the API server
		if host, ok := explain.HostPeer(c.view, other.Addr, e.Port); ok && native {
			return host
		}
	case native && (other.Kind == identity.Node || other.Kind == identity.Resolver || other.Kind == identity.Network):
		return policy.Peer{Network: other.String()}
	case native && dir == policy.Egress && e.Name != "":
		return policy.Peer{DNSName: e.Name}
	}
	return policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: identity.Single(other.Addr).String()}}
}

// finish writes the rules as YAML: lists for existing policies, and whole documents for new ones.
func (c *alertChange) finish() (api.AlertChange, error) {
	for _, p := range c.parts {
		out := api.AlertRules{PolicyName: api.PolicyName{Kind: string(p.to.Kind), Namespace: p.to.Namespace, Name: p.to.Name}, Source: p.to.Source}
		only := policy.Policy{Kind: p.to.Kind, Namespace: p.to.Namespace, Name: p.to.Name, Spec: policy.Spec{PodSelector: p.to.Spec.PodSelector}}
		rules := &only.Spec.Ingress
		isolated := networkingv1.PolicyTypeIngress
		if p.dir == policy.Egress {
			rules = &only.Spec.Egress
			isolated = networkingv1.PolicyTypeEgress
		}
		*rules = p.rules
		if p.rules[0].Action != policy.ActionDeny {
			only.Spec.PolicyTypes = []networkingv1.PolicyType{isolated}
		}
		text, err := policy.Marshal(only)
		if err == nil && !p.isNew {
			out.Direction = p.dir.String()
			text, err = policyedit.Rules(text, out.Direction)
		}
		if err != nil {
			return c.out, fmt.Errorf("write a rule for %s: %w", p.to.Key(), err)
		}
		out.YAML = string(text)
		c.out.Rules = append(c.out.Rules, out)
	}
	return c.out, nil
}
