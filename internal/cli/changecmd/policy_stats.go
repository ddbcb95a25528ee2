package changecmd

import (
	"fmt"
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// printStats prints a row for each rule of the active policies, with its counts and the time of its last use.
func (a *app) printStats(all []api.Policy) {
	var rows [][]string
	row := func(p api.Policy, rule, action string, h api.Hits) {
		last := "never in " + cli.Age(p.Stats.Since)
		if h.Last != nil {
			last = cli.Age(*h.Last) + " ago"
		} else if len(p.Stats.Uncounted) > 0 {
			last = "unknown on " + cli.NodeNames(p.Stats.Uncounted)
		}
		rows = append(rows, []string{cli.PolicyName(p), rule, action, strconv.FormatUint(h.Allowed, 10), strconv.FormatUint(h.Denied, 10),
			strconv.FormatUint(h.WouldDeny, 10), last})
	}
	for _, p := range all {
		if p.Stats == nil {
			continue
		}
		for _, r := range p.Stats.Rules {
			row(p, ruleTitle(r), r.Action, r.Hits)
		}
		if len(p.Types) > 0 {
			row(p, "the rest", "deny", p.Stats.Rest)
		}
	}
	a.Table("POLICY RULE ACTION ALLOWED DENIED WOULD-DENY LAST-USED", rows)
}

func ruleTitle(r api.RuleStats) string {
	title := fmt.Sprintf("%s[%d]", r.Direction, r.Index)
	if r.Name != "" {
		title += " " + strconv.Quote(r.Name)
	}
	return title
}
