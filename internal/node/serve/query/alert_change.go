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
	c := alertChange{index: q.Index, state: now, view: now.View, set: now.Policies.Set, id: r.ID}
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
		err = addRules(now.Policies, &out)
	}
	return out, err
}

// addRules fills in the texts of the policies with the rules of a change added to them.
func addRules(snap *desired.Policies, change *api.AlertChange) error {
	for i, r := range change.Rules {
		files := &change.Files
		current := desired.Policy{}
		isNew := r.Direction == "" // r.YAML is a whole policy
		if !isNew {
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
		if isNew {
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
	name := fmt.Sprintf("%s → %s %s/%d", alerting.ClientOf(a, e), e.Server, e.Protocol, e.Port)
	conn, ok := c.connection(name, a, e, allow)
	switch {
	case !ok:
	case allow:
		c.allowConnection(name, conn, e)
	default:
		c.denyConnection(name, conn, e)
	}
}

// connection returns a current connection that stands for an edge. If there is none, it adds a note about name.
func (c *alertChange) connection(name string, a *alert.Alert, e alert.Edge, allow bool) (policy.Connection, bool) {
	client := alerting.ClientOf(a, e)
	for _, end := range []string{client, e.Server} {
		addr, err := netip.ParseAddr(end)
		if err != nil {
			continue
		}
		if w := c.index.LastOwner(addr, e.Last); w != nil {
			c.note("%s: %s was the address of %s/%s, which has terminated; a rule for it would apply to its next owner",
				name, addr, w.Namespace, w.Name)
			return policy.Connection{}, false
		}
	}
	clients, clientErr := alerting.Peers(c.view, client, 0)
	servers, serverErr := alerting.Peers(c.view, e.Server, e.Port)
	if clientErr != nil || serverErr != nil {
		c.note("%s: one of them has no workload now; write the rule by hand", name)
		return policy.Connection{}, false
	}
	pair := func(i, j int) (policy.Connection, error) {
		return alerting.ConnectionOf(clients[i], servers[j], e), nil
	}
	// StandIn prefers a denied pair, so report as denied those that do not have the wanted verdict yet.
	rank := func(conn policy.Connection) policy.Verdict {
		allowed := c.state.Decide(conn).Verdict == policy.Allow
		if allowed == allow {
			return policy.Allow
		}
		return policy.Deny
	}
	conn, _, _ := explain.StandIn(len(clients), len(servers), pair, rank) // pair returns no error
	return conn, true
}

// allowConnection adds a rule at each end that denies a connection.
func (c *alertChange) allowConnection(name string, conn policy.Connection, e alert.Edge) {
	decision := c.state.Decide(conn)
	switch {
	case decision.Verdict == policy.Allow && e.Verdict == policy.Allow:
		c.out.Learn = append(c.out.Learn, name)
		return
	case decision.Verdict == policy.Allow:
		c.note("%s: the active policies allow it already", name)
		return
	}
	allowAt := func(dir policy.Direction, side policy.SideDecision, subject, other identity.Peer) {
		switch {
		case subject.Workload == nil || side.Verdict == policy.Allow:
		case side.By.Name == alerting.BlockPrefix+c.id:
			c.note("%s: blocked by %s; to unblock it: bulkhead policy delete %s/%s", name, side.By, side.By.Namespace, side.By.Name)
		case side.Rule != "":
			c.note("%s: rule %s denies it; edit that rule manually", name, side.Rule)
		default:
			c.allow(dir, subject.Workload, other, e)
		}
	}
	allowAt(policy.Egress, decision.Egress, conn.Client, conn.Server)
	allowAt(policy.Ingress, decision.Ingress, conn.Server, conn.Client)
}

// denyConnection adds a rule at one end of an allowed connection, which is enough to deny it.
func (c *alertChange) denyConnection(name string, conn policy.Connection, e alert.Edge) {
	denied := c.state.Decide(conn).Verdict != policy.Allow
	switch {
	case denied && e.Verdict == policy.Deny:
		c.note("%s: policy denies it already", name)
	case denied:
		c.note("%s: policy denies it already, and the services' modes let it pass: bulkhead mode SERVICE enforce", name)
	case conn.Client.Workload != nil:
		c.deny(policy.Egress, conn.Client.Workload, conn.Server, e)
	case conn.Server.Workload != nil:
		c.deny(policy.Ingress, conn.Server.Workload, conn.Client, e)
	}
}

// allow adds a rule to a policy that selects only this service, or to a new one.
func (c *alertChange) allow(dir policy.Direction, w *identity.Workload, other identity.Peer, e alert.Edge) {
	target := alertRules{to: c.newPolicy(w, w.Service.Name+"-"+c.id), isNew: true, dir: dir}
	for _, p := range c.set.Selecting(w, dir) {
		if c.canExpress(p, other, e) && !c.selectsOthers(p, w, dir) && takesRules(p, dir) {
			target = alertRules{to: *p, dir: dir}
			break
		}
	}
	peer := c.peerRule(&target.to, dir, other, e)
	c.add(target, policy.Rule{
		Peers: []policy.Peer{peer},
		Ports: []policy.Port{policy.PortNumber(e.Protocol, e.Port)},
	})
	c.explain(dir, w, other, peer, e)
}

// newPolicy returns a native policy without rules that selects the service of w.
func (c *alertChange) newPolicy(w *identity.Workload, name string) policy.Policy {
	return policy.Policy{
		Kind:      policy.KindPolicy,
		Namespace: w.Namespace,
		Name:      name,
		Spec:      policy.Spec{PodSelector: c.selecting(w)},
	}
}

// selectsOthers reports whether a policy also selects other services.
func (c *alertChange) selectsOthers(p *policy.Policy, w *identity.Workload, dir policy.Direction) bool {
	s := p.Spec.PodSelector
	if len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
		return true
	}
	candidates := slices.Concat(c.view.In(w.Namespace), c.past)
	return slices.ContainsFunc(candidates, func(o *identity.Workload) bool {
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
	target := alertRules{to: c.newPolicy(w, alerting.BlockPrefix+c.id), isNew: true, dir: dir}
	e.Name = "" // only Allow rules may have DNS names
	c.add(target, policy.Rule{
		Action: policy.ActionDeny,
		Peers:  []policy.Peer{c.peerRule(&target.to, dir, other, e)},
		Ports:  []policy.Port{policy.PortNumber(e.Protocol, e.Port)},
	})
}

// add adds a rule to the part with the policy and direction of target, which it creates if necessary.
func (c *alertChange) add(target alertRules, r policy.Rule) {
	i := slices.IndexFunc(c.parts, func(p alertRules) bool { return p.to.Key() == target.to.Key() && p.dir == target.dir })
	if i < 0 {
		i = len(c.parts)
		c.parts = append(c.parts, target)
	}
	c.parts[i].merge(r)
}

// merge adds a rule, so that there is one rule for all peers of one port.
func (p *alertRules) merge(r policy.Rule) {
	i := slices.IndexFunc(p.rules, func(o policy.Rule) bool { return reflect.DeepEqual(o.Ports, r.Ports) })
	if i < 0 {
		p.rules = append(p.rules, r)
		return
	}
	rule := &p.rules[i]
	for _, peer := range r.Peers { // several alerts may be about one edge
		if !slices.ContainsFunc(rule.Peers, func(o policy.Peer) bool { return reflect.DeepEqual(o, peer) }) {
			rule.Peers = append(rule.Peers, peer)
		}
	}
}

// selecting selects the workloads of a service in a native policy, as generated policies do.
func (c *alertChange) selecting(w *identity.Workload) metav1.LabelSelector {
	return c.view.NativeSelectorOf(w.Service, nil)
}

// canExpress reports whether the kind of a policy can express a rule for the other end of an edge.
func (c *alertChange) canExpress(p *policy.Policy, other identity.Peer, e alert.Edge) bool {
	if p.Kind == policy.KindPolicy {
		return true
	}
	if p.Kind != policy.KindNetworkPolicy || !e.Protocol.HasPorts() {
		return false
	}
	w := other.Workload
	return w == nil || w.HostNetwork || !identity.UsesDerivedLabel(c.selecting(w))
}

// peerRule returns a peer for the other end that the kind of the policy supports.
func (c *alertChange) peerRule(p *policy.Policy, dir policy.Direction, other identity.Peer, e alert.Edge) policy.Peer {
	native := p.Kind == policy.KindPolicy
	namedNetwork := other.Kind == identity.Node || other.Kind == identity.Resolver || other.Kind == identity.Network
	switch {
	case other.Workload != nil && !other.Workload.HostNetwork:
		s := c.selecting(other.Workload)
		out := policy.Peer{PodSelector: &s}
		if other.Workload.Namespace != p.Namespace {
			labels := map[string]string{"kubernetes.io/metadata.name": other.Workload.Namespace}
			out.NamespaceSelector = &metav1.LabelSelector{MatchLabels: labels}
		}
		return out
	case other.Kind == identity.Network && c.view.Networks[other.Network] == nil: // another node or the API server
		if host, ok := explain.HostPeer(c.view, other.Addr, e.Port); ok && native {
			return host
		}
	case native && namedNetwork:
		return policy.Peer{Network: other.String()}
	case native && dir == policy.Egress && e.Name != "":
		return policy.Peer{DNSName: e.Name}
	}
	return policy.Peer{IPBlock: &networkingv1.IPBlock{CIDR: identity.Single(other.Addr).String()}}
}

// finish writes the rules as YAML: lists for existing policies, and whole documents for new ones.
func (c *alertChange) finish() (api.AlertChange, error) {
	for _, p := range c.parts {
		out := api.AlertRules{
			PolicyName: api.PolicyName{Kind: string(p.to.Kind), Namespace: p.to.Namespace, Name: p.to.Name},
			Source:     p.to.Source,
		}
		only := policy.Policy{
			Kind:      p.to.Kind,
			Namespace: p.to.Namespace,
			Name:      p.to.Name,
			Spec:      policy.Spec{PodSelector: p.to.Spec.PodSelector},
		}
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
