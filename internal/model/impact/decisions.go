package impact

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A change can contradict a user's decision on a call without changing the verdict of any observed call: an allowed call may
// have had no traffic yet, and a decision at an open end may have no rule.

// brokenPlans returns a consequence for each call that a user has allowed before it had traffic, and that would be denied.
func (c *comparison) brokenPlans() (out []api.Consequence) {
	for i := range c.Planned {
		e := &c.Planned[i]
		if after, outcome, begins := c.newDenial(e); begins {
			cause := after.Ingress.Reason
			if after.Egress.Verdict == policy.Deny {
				cause = after.Egress.Reason
			}
			row := apirow.Edge(e)
			out = append(out, api.Consequence{Kind: api.ConsequenceBreaksPlanned, Call: &row, Cause: cause, Latent: outcome != policy.Deny})
		}
	}
	return out
}

// overriddenDenials returns a consequence for each call that a user has denied, and that a rule of the next policies begins
// to allow.
func (c *comparison) overriddenDenials() (out []api.Consequence) {
	getsRule := func(was, is policy.SideDecision) bool {
		return is.By != (policy.Key{}) && !was.Isolated && (was.Rule == "" || is.Isolated)
	}
	for i := range c.Refused {
		e := &c.Refused[i]
		seen := c.Resolve(e)
		before, _, known := c.now.Strictest(&seen)
		after, _, _ := c.next.Strictest(&seen)
		if !known || after.Verdict != policy.Allow {
			continue
		}

		row := apirow.Edge(e)
		add := func(kind string, at policy.SideDecision) {
			out = append(out, api.Consequence{Kind: kind, Call: &row, Cause: at.Rule})
		}
		switch {
		case before.Egress.Verdict != policy.Allow:
			add(api.ConsequenceLiftsDenial, after.Egress)
		case before.Verdict != policy.Allow:
			add(api.ConsequenceLiftsDenial, after.Ingress)
		case getsRule(before.Ingress, after.Ingress):
			add(api.ConsequenceKeepsOpen, after.Ingress)
		case getsRule(before.Egress, after.Egress):
			add(api.ConsequenceKeepsOpen, after.Egress)
		}
	}
	return out
}

// afterwards says where a command helps that would change nothing before the previewed change.
const afterwards = "afterwards or, with --out, in your folder"

// plannedRisks describes the result of brokenPlans.
func (c *comparison) plannedRisks(broken []api.Consequence) (out []string) {
	words := directory.WordsOf(c.View)
	for _, x := range broken {
		out = append(out, fmt.Sprintf("you have allowed %s, which has had no traffic yet and would be denied; to allow it again %s: %s",
			callText(*x.Call, words.End), afterwards, command.Allow(apirow.CallOf(*x.Call).Shown(words.Name))))
	}
	return out
}

// keptOpenWarnings describes the consequences that keep a denied call open.
func (c *comparison) keptOpenWarnings(list []api.Consequence) (out []string) {
	words := directory.WordsOf(c.View)
	list = OfKind(list, api.ConsequenceKeepsOpen)
	for _, x := range list[:min(len(list), change.MaxWarnings)] {
		out = append(out, fmt.Sprintf("you have denied %s, but %s would allow it; to deny it %s: %s",
			callText(*x.Call, words.End), x.Cause, afterwards, command.Deny(apirow.CallOf(*x.Call).Shown(words.Name))))
	}
	return out
}
