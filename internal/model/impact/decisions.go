package impact

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A decision on a call at an open end may have no rule, so a policy that is written by hand can contradict it without
// changing the verdict of any observed call.

// plannedRisks describes the calls that a user has allowed before they had traffic, and that would be denied.
func (c *comparison) plannedRisks() (out []string) {
	for i := range c.Planned {
		if e := &c.Planned[i]; c.beginsToDeny(e) {
			out = append(out, fmt.Sprintf("%s: you have allowed this call, which has had no traffic yet; "+
				"to keep it, allow it again once this change is applied or, with --out, in your folder: %s", c.edgeText(e), command.Allow(c.call(e))))
		}
	}
	return out
}

// keptOpen returns a warning for each refused call that passes so far only because an end is open, and that a rule of the
// next policies keeps open. If the call is denied so far, the change lifts that denial instead.
func (c *comparison) keptOpen() (out []string) {
	getsRule := func(was, is policy.SideDecision) bool {
		return is.By != (policy.Key{}) && !was.Isolated && (was.Rule == "" || is.Isolated)
	}
	for i := 0; i < len(c.Refused) && len(out) < change.MaxWarnings; i++ {
		e := &c.Refused[i]
		if c.namespace != "" && isOutside(e.Key, c.namespace) {
			continue
		}
		seen := c.Resolve(e)
		before, _, known := c.now.Strictest(&seen)
		after, _, _ := c.next.Strictest(&seen)
		if !known || before.Verdict != policy.Allow || after.Verdict != policy.Allow {
			continue
		}

		for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
			if getsRule(before.Side(d), after.Side(d)) {
				out = append(out, fmt.Sprintf("you have denied %s, but %s would allow it; to deny it afterwards or, with --out, in your folder: %s",
					c.edgeText(e), after.Side(d).By, command.Deny(c.call(e))))
				break
			}
		}
	}
	return out
}

// call names an edge in a command.
func (c *comparison) call(e *flow.Edge) command.Call {
	call := command.Call{Client: e.Client.String(), Server: e.Server.String(), Protocol: e.Protocol.String(), Port: e.Port}
	return call.Shown(directory.WordsOf(c.View).Name)
}
