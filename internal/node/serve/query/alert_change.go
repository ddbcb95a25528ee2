package query

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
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
	state := q.Desired.Snapshot().WithoutQuarantines()
	c := alertChange{index: q.Index, state: state, view: state.View, set: state.Policies.Set, id: r.ID}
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
		err = addRules(state.Policies, &out)
	}
	return out, err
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

func (c *alertChange) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(c.out.Notes, text) {
		c.out.Notes = append(c.out.Notes, text)
	}
}

// edge adds the rules that one connection needs at each end.
func (c *alertChange) edge(a *alert.Alert, e alert.Edge, allow bool) {
	name := fmt.Sprintf("%s → %s %s/%d", alerting.ClientOf(a, e), e.Server, e.Protocol, e.Port)
	conn, ok := c.connection(name, a, e, allow)
	if !ok {
		return
	}
	if allow {
		c.allowConnection(name, conn, e)
	} else {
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
	// The best example is a pair that still needs a rule. StandIn picks a denied pair if there is one, so rank returns
	// Deny for the pairs that do not have the requested verdict yet.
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
		case subject.Workload == nil || side.Verdict == policy.Allow: // this end needs no rule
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
