package alert

import (
	"cmp"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// These alerts are about connections that pass even in mode enforce.

// sharedAddress returns the alert for a denied name that has the address of an allowed one.
func sharedAddress(c *Case) Alert {
	a, k := connection(c)
	a.Kind = DeniedBy
	a.Severity = Medium
	a.Verdict = policy.Alert
	a.edge.SharedWith = c.SharedWith
	a.Breaks, a.Violated = violation(c.Decision.Egress)
	a.Reason = fmt.Sprintf("%s looked up and may have called %s: policy denies that name, but the connection was let through "+
		"because the allowed name %s has the same address", a.Client.name(), a.target(k), c.SharedWith)
	a.setRemedy(remedy{intro: "only a proxy can tell these hosts apart; if this is expected: ", allow: true})
	return a
}

// nodeCall returns the alert for an unusual call that only the built-in rule for the node allows.
func nodeCall(c *Case) Alert {
	a := newEdge(c)
	node := a.choose("node", directory.Host)
	client := "the " + node + ", or a container in its network,"
	if p := c.Process; p != nil && p.Container != "" {
		client = "the host-network container " + p.Container
	}
	a.Reason = fmt.Sprintf("%s called %s, a port that is neither learned nor a declared probe; allowNode let it through",
		client, a.target(keyOfCase(c)))
	a.Details = cmp.Or(a.Details, &Details{})
	a.Details.ByNodeRule = true
	a.setRemedy(remedy{obstacle: a.obstacle(), intro: "if this is expected: ", allow: true})
	return a
}

// obstacle returns why "bulkhead deny" cannot stop the calls of an alert, or "".
func (a *Alert) obstacle() string {
	if a.Details.Undeniable {
		return advice.Undeniable
	}
	if !a.Details.ByNodeRule {
		return ""
	}
	return "policies apply to the " + a.choose("node", directory.Host) + " only after the step protect --close-node"
}
