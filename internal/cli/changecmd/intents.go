package changecmd

import (
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// outages are the consequences that refuse a guarded change without a terminal. The others cause only a warning there,
// because scripts do not expect to be refused for them.
var outages = []string{api.ConsequenceBreaks, api.ConsequenceIncomplete}

// guarded reports whether a change needs its preview, applies only what that has shown, and is refused for an outage without
// a terminal. An undo or a lower mode may be urgent, so a script only gets a warning. On a terminal, every change asks.
func (c *Change) guarded() bool {
	lowers := c.mode != "" && !mayEnforce(c.mode)
	return !c.Yes && !lowers && c.Request.Do != api.DoUndo
}

// judge returns the consequences of a preview that a change does not intend, and adds those that no other line shows to the
// preview.
func (a *app) judge(c *Change, p api.Preview) (Previewed, []api.Consequence) {
	unintended := impact.Unintended(c.Request, p, c.members...)
	return Previewed{p, impact.AlsoWarning(unintended, a.Platform().End)}, unintended
}

// describeHeld returns the predicate of the prompt about some consequences, and about a number of removed policies.
func describeHeld(words cli.Platform, list []api.Consequence, removed int) string {
	var effects, opened []string
	var others []api.Consequence
	broken, incomplete := 0, false
	for _, c := range list {
		switch c.Kind {
		case api.ConsequenceBreaks:
			broken++
		case api.ConsequenceIncomplete:
			incomplete = true
		case api.ConsequenceEndsIsolation, api.ConsequenceOpensLookups, api.ConsequenceOpensNode:
			opened = append(opened, impact.Side(c, words.End))
		default:
			others = append(others, c)
		}
	}

	const maxListed = 3
	if broken > 0 {
		effects = append(effects, "breaks "+cli.Plural(broken, "observed call", "observed calls"))
	}
	if removed > 0 {
		effects = append(effects, "removes "+cli.Plural(removed, "policy", "policies"))
	} else if len(opened) > 0 {
		effects = append(effects, "opens "+count.List(opened, maxListed))
	}
	if len(others) > 0 {
		effects = append(effects, "will "+impact.Enumerate(others, words.End, maxListed))
	}
	if incomplete {
		effects = append(effects, "may break connections that the incomplete preview does not show")
	}
	return strings.Join(effects, " and ")
}
