package alert

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// keyOfCase returns the edge of a case. For a Service address, that is the edge to its backend.
func keyOfCase(c *Case) flow.Key {
	if k := c.Sighting.Key; k.Protocol != identity.AnyProtocol { // a case without a sighting has a zero key
		return k
	}
	return flow.Key{Client: flow.EndOf(c.Client), Server: flow.EndOf(c.Server), Protocol: c.Record.Protocol, Port: c.Record.Port}
}

// partyOf returns the Party for one end of a connection.
func partyOf(p identity.Peer, e flow.End) Party {
	out := Party{Service: e.String(), Addr: p.Addr}
	if e.Kind == identity.World {
		out.Service = "world"
	}
	if w := p.Workload; w != nil && p.Kind == identity.Pod {
		out.Workload = w.Namespace + "/" + w.Name
		out.DisplayName = displayName(w)
	}
	return out
}

// connection returns an alert with the fields that all alerts about a connection share.
func connection(c *Case) (Alert, flow.Key) {
	k := keyOfCase(c)
	r := &c.Record
	a := Alert{
		Client:   partyOf(c.Client, k.Client),
		Server:   partyOf(c.Server, k.Server),
		Protocol: k.Protocol,
		Port:     k.Port,
		Verdict:  c.Outcome(),
		Count:    max(r.Count, 1),
		First:    r.Time,
		Last:     r.Time,
		edge:     Edge{Known: c.Known, Until: c.Until, Change: c.Change},
		repeat:   c.Repeat,
	}
	a.Client.Process = c.Process
	a.Client.RunOf = c.RunOf
	if v := versionOf(c.Client.Workload); v != "" {
		a.Details = &Details{Version: v}
	}
	if c.Server.Kind == identity.World {
		a.Server.Service = "world"
		if len(c.Names) > 0 {
			a.Server.Name = c.Names[0]
		}
		a.edge.NameMissed = c.NameMissed
	}
	return a, k
}

// versionOf returns the version label of a workload.
func versionOf(w *identity.Workload) string {
	if w == nil {
		return ""
	}
	return cmp.Or(w.Labels["app.kubernetes.io/version"], w.Labels["version"])
}

// target describes the destination: "shop/db on TCP/22", "203.0.113.7 (api.example.com) on TCP/443".
func (a *Alert) target(k flow.Key) string {
	name := ""
	if a.Server.Name != "" && a.Server.Name != k.Server.String() {
		name = " (" + a.Server.Name + ")"
	}
	return a.show(k.Server.String()) + name + " on " + flow.PortName(k.Protocol, k.Port)
}

// denied returns the alert for a connection that policy denies.
func denied(c *Case) Alert {
	a, k := connection(c)
	a.Kind = DeniedBy
	a.Verdict = min(a.Verdict, c.Record.Verdict)
	if c.Record.Event == flow.Denied {
		a.Verdict = policy.Deny
	}
	if c.Answer {
		return lateReply(c, a)
	}
	a.Severity = Medium
	if a.Verdict == policy.Alert {
		a.Severity = Low
	}
	if flow.IsMetadata(k.Server) {
		a.Severity = High
	}
	a.explainDenial(c, k)
	return a
}

// explainDenial sets the reason and advice of a denial, and adjusts its severity to the cause.
func (a *Alert) explainDenial(c *Case, k flow.Key) {
	outcome := "was blocked"
	if a.Verdict == policy.Alert {
		outcome = "was let through by mode alert"
	}
	attempt := func() string { return fmt.Sprintf("%s tried %s and %s", a.Client.name(), a.target(k), outcome) }
	if c.Expired != "" && !flow.IsMetadata(k.Server) {
		// The alert stays about the address, because allowing the name again would change nothing.
		a.Severity = Low
		a.Reason = fmt.Sprintf("%s: policy allows the address only as %s, and this %s has not looked that name up, "+
			"or its DNS response has expired or arrived while the daemon was down", attempt(), c.Expired, a.choose("workload", "container"))
		a.setRemedy(remedy{intro: "make the program resolve the name before it connects; to allow the address instead: ", allow: true})
		return
	}
	dir, side := denyingSide(c)
	if dir == 0 { // neither end denies it
		a.edge.causeEnded = true
		a.Reason = attempt() + " by rules that have since changed; the current policies allow it"
		a.Advice = "no action is needed unless it continues; in that case, run: " + a.explain(k)
		return
	}
	a.Breaks, a.Violated = violation(side)
	cause := a.denialCause(dir, side)
	a.Reason = attempt() + ": " + cause
	if side.Note != "" && !strings.Contains(cause, side.Note) {
		a.Reason += "; policy note: " + side.Note
	}
	if side.Severity != "" {
		a.Severity = Severity(side.Severity)
	}

	if c.ClientQuarantined || c.ServerQuarantined && dir == policy.Ingress {
		a.edge.Quarantined = true
		if a.Violated == "" { // the peer's built-in rule has no policy, and scripts expect the same name from either end
			a.Breaks, a.Violated = quarantineViolation(k, dir)
		}
		a.Advice = quarantineAdvice()
		return
	}
	if c.ServerQuarantined { // the client's own denial outlasts the quarantine, so it still needs a decision
		a.edge.AlsoQuarantined = true
		a.Reason += "; " + a.Server.name() + " is also in quarantine, so a permission applies only after the lift"
	}

	// A Deny rule at the other end also defeats the command that allows the call.
	for _, end := range []policy.SideDecision{side, c.Decision.Egress, c.Decision.Ingress} {
		if end.Rule != "" && end.Verdict != policy.Allow {
			a.edge.DeniedByRule = true
			a.Advice = fmt.Sprintf("if this is expected, narrow rule %s, which denies it; details: %s", a.policyName(end.Rule), a.explain(k))
			return
		}
	}
	a.Fix = a.fixOf(c, k, dir, side)
	a.Advice = "if this is expected, " + a.Fix
}

// denyingSide returns the end whose policies deny a connection, or zero if neither does. If both
// do, it returns the client's end, which a packet passes first.
func denyingSide(c *Case) (policy.Direction, policy.SideDecision) {
	d := c.Decision
	egress := d.Egress.Under(c.ClientMode)
	ingress := d.Ingress.Under(c.ServerMode)
	switch {
	case egress != policy.Allow && egress <= ingress: // a lower verdict is stricter
		return policy.Egress, d.Egress
	case ingress != policy.Allow:
		return policy.Ingress, d.Ingress
	}
	return 0, policy.SideDecision{}
}

// formatPolicies formats a list of policies, naming at most three: "policy shop/db", "policies
// shop/db, shop/all".
func formatPolicies(names []string) string {
	switch len(names) {
	case 0:
		return ""
	case 1:
		return "policy " + names[0]
	}
	return "policies " + count.List(names, 3)
}

// violation returns the fields Breaks and Violated for a denial.
func violation(side policy.SideDecision) (text, name string) {
	switch {
	case side.Rule != "":
		return "rule " + side.Rule, path.Join(side.By.Namespace, side.By.Name)
	case len(side.Policies) > 0:
		return formatPolicies(side.Policies), side.Policies[0]
	}
	return "", ""
}

// quarantineViolation returns the fields Breaks and Violated that a quarantined workload reports itself, for a call that its
// peer has denied in a direction.
func quarantineViolation(k flow.Key, denied policy.Direction) (text, name string) {
	if denied == policy.Ingress {
		return "rule " + directory.QuarantinePolicy + " egress[0]", directory.QuarantinePolicy
	}
	name = path.Join(k.Server.Service.Namespace, directory.QuarantinePolicy)
	return formatPolicies([]string{name}), name
}

// newEdge returns the alert for a connection that passes without an alert of policy, and that a baseline lacks.
func newEdge(c *Case) Alert {
	a, k := connection(c)
	a.Kind = NewEdge
	a.Severity = Medium
	if flow.IsMetadata(k.Server) {
		a.Severity = High
	}
	a.Violated = c.Baseline.String()
	a.Breaks = "baseline " + a.Violated
	outcome := "no policy denies it and it was let through"
	if c.Decision.Verdict != policy.Allow { // as under the emergency switch
		outcome = "policy denies it, but mode learn let it through"
	}
	a.Reason = fmt.Sprintf("%s called %s, which %s never did during learning; %s", a.Client.name(), a.target(k), a.Client.service(), outcome)
	if k.Client.Kind != identity.Pod || c.Baseline != k.Client.Service {
		a.Reason = fmt.Sprintf("%s called %s, which no %s of %s did while %s was learning; %s",
			a.Client.name(), a.target(k), a.choose("workload", "container"), a.show(k.Client.String()), a.show(c.Baseline.String()), outcome)
	}
	a.setRemedy(remedy{intro: "if this is expected: ", allow: true, block: true})
	return a
}

// lateReply returns the alert for a UDP reply that came too late, or from a port or address that received no request.
// It omits the destination port, which is an ephemeral port of the client.
func lateReply(c *Case, a Alert) Alert {
	a.Severity = Low
	a.Protocol = 0
	a.Port = 0
	port := flow.PortName(c.Record.Protocol, c.Record.ClientPort)
	end := "was dropped"
	if a.Verdict != policy.Deny {
		end = "passed, and would be dropped in mode enforce"
	}
	if c.Elsewhere {
		a.foldKey = "answers from where nobody asked"
		a.Reason = fmt.Sprintf("%s replied to %s from %s, which had received no request; the reply %s",
			a.Client.name(), a.Server.name(), port, end)
		a.Advice = "if the client needs it (TFTP, SSDP, some games and voice), allow UDP ports 32768 to 60999 from that server: " +
			"in the client's ingress, and in the server's egress"
		return a
	}
	a.foldKey = "answers from " + port
	a.Reason = fmt.Sprintf("%s sent %s a reply from %s to a port that had sent no request in the last three minutes; it %s",
		a.Client.name(), a.Server.name(), port, end)
	a.Advice = "no action is needed unless the client expects this reply; in that case, it must repeat its request periodically"
	return a
}

func workloadParty(w *identity.Workload) Party {
	if w == nil {
		return Party{Service: "a terminated workload"}
	}
	p := Party{Service: w.Service.String(), DisplayName: displayName(w), Workload: w.Namespace + "/" + w.Name}
	if len(w.Addrs) > 0 {
		p.Addr = w.Addrs[0]
	}
	return p
}
