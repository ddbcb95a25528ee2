package proposal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// listOrder has the values of api.ProposedRule.Basis in the order in which Describe lists the rules.
var listOrder = []string{api.BasisWider, api.BasisAccepted, api.BasisInferred, api.BasisClosed, api.BasisObserved}

// Describe returns a line for each rule, followed by its evidence.
func Describe(rules []api.ProposedRule) (lines []string) {
	for _, basis := range listOrder {
		for _, r := range rules {
			if r.Basis == basis {
				lines = append(append(lines, basis+": "+Line(r)), evidence(r)...)
			}
		}
	}
	return lines
}

// Line describes one rule, as in "every pod → shop/collector TCP/4317. Most services call it, so every pod may."
func Line(r api.ProposedRule) string {
	if r.Watched != "" {
		return fmt.Sprintf("%s of %s (watched %s). %s", r.Direction, r.Service, r.Watched, r.Text)
	}
	if r.Basis == api.BasisClosed {
		return fmt.Sprintf("%s of %s. %s", r.Direction, r.Service, r.Text)
	}
	ends := r.Peer + " → " + r.Service
	if r.Direction == "egress" {
		ends = r.Service + " → " + r.Peer
	}
	line := ends + " " + cmp.Or(strings.Join(r.Ports, ", "), "on all ports")
	if r.Text == "" {
		return line
	}
	return line + ". " + r.Text
}

// evidence lists the connections that led to a rule. It omits them for an observed or accepted rule, which allows only
// those connections.
func evidence(r api.ProposedRule) (lines []string) {
	if r.Basis == api.BasisObserved || r.Basis == api.BasisAccepted {
		return nil
	}
	for _, c := range r.Evidence {
		lines = append(lines, fmt.Sprintf("  because of %s → %s %s/%d", c.Client, c.Server, c.Protocol, c.Port))
	}
	return lines
}

// Flag returns the argument that answers a question, with all of its choices.
func Flag(q api.Question) string {
	return "--answer " + q.ID + "=" + strings.Join(ChoiceNames(q), "|")
}

// Shown returns a copy of a rule with its display names, or else those that show returns.
func Shown(r api.ProposedRule, show func(string) string) api.ProposedRule {
	r.Service = show(r.Service)
	r.Peer = cmp.Or(r.Display.Peer, show(r.Peer))
	r.Evidence = slices.Clone(r.Evidence)
	for i, c := range r.Evidence {
		r.Evidence[i].Client, r.Evidence[i].Server = show(c.Client), show(c.Server)
	}
	return r
}
