package impact

import (
	"fmt"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// A change can contradict a user's decision on a call without changing the verdict of any observed call: an allowed call may
// have had no traffic yet, and a decision at an open end may have no rule.

// afterwards says where a command helps that would change nothing before the previewed change.
const afterwards = "afterwards or, with --out, in your folder"

// brokenPlans returns a consequence and a risk for each call that a user has allowed before it had traffic, and that would
// be denied.
func (c *comparison) brokenPlans() (out []api.Consequence, risks []string) {
	for i := range c.Planned {
		e := &c.Planned[i]
		after, outcome, begins := c.newDenial(e)
		if !begins {
			continue
		}
		denial := after.Ingress
		if after.Egress.Verdict == policy.Deny {
			denial = after.Egress
		}
		row, words := apirow.Edge(e), directory.WordsOf(c.View)
		out = append(out, api.Consequence{Kind: api.ConsequenceBreaksPlanned, Call: &row, Cause: denial.Reason, Latent: outcome != policy.Deny})

		remedy := fmt.Sprintf("to allow it again %s: %s", afterwards, command.Allow(apirow.CallOf(row).Shown(words.Name)))
		if denial.Rule != "" { // no command overrides a Deny rule
			remedy = "to keep it, edit the rule " + denial.Rule
		}
		risks = append(risks, fmt.Sprintf("you have allowed %s, which has no recorded traffic and would be denied; %s", callText(row, words.End), remedy))
	}
	return out, risks
}

// overriddenDenials returns a consequence for each call that a user has denied, and that a rule of the next policies begins
// to allow, and warnings for those that stay open.
func (c *comparison) overriddenDenials() (out []api.Consequence, warnings []string) {
	isLifted := func(was, is policy.SideDecision) bool {
		return was.Verdict != policy.Allow && is.Verdict == policy.Allow
	}
	getsRule := func(was, is policy.SideDecision) bool {
		return is.By != (policy.Key{}) && !was.Isolated && (was.Rule == "" || is.Isolated)
	}
	for i := range c.Refused {
		e := &c.Refused[i]
		seen := c.Resolve(e)
		before, outcomeBefore, known := c.now.Strictest(&seen)
		after, outcomeAfter, _ := c.next.Strictest(&seen)

		// An end that still denies the call stops nothing unless it is enforced.
		isAllowed, opens := after.Verdict == policy.Allow, outcomeBefore == policy.Deny && outcomeAfter != policy.Deny
		if !known || !isAllowed && !opens {
			continue
		}

		row := apirow.Edge(e)
		add := func(kind string, at policy.SideDecision) {
			x := api.Consequence{Kind: kind, Call: &row, Cause: at.Rule}
			out = append(out, x)
			if kind == api.ConsequenceKeepsOpen && len(warnings) < change.MaxWarnings {
				warnings = append(warnings, c.keptOpenWarning(x, &seen))
			}
		}
		switch {
		case isLifted(before.Egress, after.Egress):
			add(api.ConsequenceLiftsDenial, after.Egress)
		case isLifted(before.Ingress, after.Ingress):
			add(api.ConsequenceLiftsDenial, after.Ingress)
		case !isAllowed: // only a mode lets it pass
		case getsRule(before.Ingress, after.Ingress):
			add(api.ConsequenceKeepsOpen, after.Ingress)
		case getsRule(before.Egress, after.Egress):
			add(api.ConsequenceKeepsOpen, after.Egress)
		}
	}
	return out, warnings
}

// keptOpenWarning describes a consequence that keeps a denied call open.
func (c *comparison) keptOpenWarning(x api.Consequence, seen *simulate.Edge) string {
	words := directory.WordsOf(c.View)
	remedy := "to deny it, narrow that rule"
	if c.canDeny(seen) {
		remedy = fmt.Sprintf("to deny it %s: %s", afterwards, command.Deny(apirow.CallOf(*x.Call).Shown(words.Name)))
	}
	return fmt.Sprintf("you have denied %s, but %s would allow it; %s", callText(*x.Call, words.End), x.Cause, remedy)
}

// canDeny reports whether the writer can deny the calls of an edge after the change.
func (c *comparison) canDeny(e *simulate.Edge) bool {
	server := e.Servers[0]
	calls := permit.CallsOf(c.View, policy.Connection{Client: e.Clients[0], Server: server, Protocol: e.Protocol, Port: e.Port, Names: e.Names})
	for i := range calls {
		if calls[i].Server.Peer.DNSName != "" {
			calls[i].Addrs = []netip.Addr{server.Addr}
		}
	}
	return permit.New(permit.Options{View: c.View, Set: c.After.Full, Now: c.At}).Deny(calls...) == nil
}
