package changecmd

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// intents has what each kind of command may cause without a question. The user has written the files and the arguments,
// so whatever these state is intended. A command's own services are those whose modes it names. A decision ends with its
// rule, so a change that overrides one asks even if it blocks nothing yet.
var intents = struct{ policies, modes, reversal impact.Kinds }{
	policies: withCommon(impact.Kinds{api.ConsequenceEnforces: impact.Anywhere}),
	modes:    withCommon(impact.Kinds{api.ConsequenceEnforces: impact.Own, api.ConsequenceEndsEnforcement: impact.Own}),
	reversal: withCommon(impact.Kinds{
		api.ConsequenceEnforces:        impact.Own,
		api.ConsequenceEndsEnforcement: impact.Own,
		api.ConsequenceLiftsDenial:     impact.Anywhere,
		api.ConsequenceKeepsOpen:       impact.Anywhere,
		api.ConsequenceBreaksPlanned:   impact.Anywhere,
	}),
}

// withCommon returns the intents that all commands share, extended by those of one kind.
func withCommon(own impact.Kinds) impact.Kinds {
	kinds := impact.Kinds{
		api.ConsequenceIsolates:         impact.Anywhere,
		api.ConsequenceRestrictsLookups: impact.Anywhere,
		api.ConsequenceClosesNode:       impact.Anywhere,
		api.ConsequenceOpensNode:        impact.Latent,
		api.ConsequenceBreaks:           impact.Latent,
		api.ConsequenceIncomplete:       impact.Latent,
		api.ConsequenceEndsIsolation:    impact.Latent,
		api.ConsequenceOpensLookups:     impact.Latent,
	}
	maps.Copy(kinds, own)
	return kinds
}

// outages are the consequences that refuse a change without a terminal. The others cause only a warning there, because
// scripts do not expect to be refused for them.
var outages = []string{api.ConsequenceBreaks, api.ConsequenceIncomplete}

// unintended returns the consequences of a preview that a change does not intend.
func (c *Change) unintended(p api.Preview) []api.Consequence {
	kinds := intents.policies
	switch r := c.Request; {
	case slices.Contains([]string{api.DoUndo, api.DoRollback, api.DoLift, api.DoMerge}, r.Do):
		kinds = intents.reversal
	case r.Mode != "" || len(r.ModeLabels) > 0:
		kinds = intents.modes
	}

	isOwn := func(service string) bool {
		wholeNamespaces := len(p.Modes) > len(p.ModeServices)
		return wholeNamespaces || slices.Contains(p.ModeServices, service) || slices.Contains(c.members, service)
	}
	return impact.Judge(impact.Consequences(p), impact.Intent{Kinds: kinds, IsOwn: isOwn})
}

// Warnings returns those that applying a request would print in addition to the warnings of its preview.
func Warnings(env *cli.Env, r api.ApplyRequest, p api.Preview) []string {
	return (&app{env}).unshown((&Change{Request: r}).unintended(p))
}

func (a *app) warnUnintended(list []api.Consequence) { a.warn(a.unshown(list)) }

// unshown returns a warning about the consequences that no other line of a preview shows, if there are any.
func (a *app) unshown(list []api.Consequence) []string {
	const maxListed = 10
	list = impact.OfKind(list, api.ConsequenceEnforces, api.ConsequenceEndsEnforcement, api.ConsequenceLiftsDenial)
	if len(list) == 0 {
		return nil
	}
	return []string{"this will also " + count.List(a.describe(list), maxListed)}
}

func (a *app) describe(list []api.Consequence) []string {
	return cli.Names(list, func(c api.Consequence) string { return quote.Text(impact.Describe(c, a.Show)) })
}

// question returns the beginning of the prompt about some consequences, and about a number of removed policies.
func (a *app) question(list []api.Consequence, removed int) string {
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
			opened = append(opened, impact.Side(c, a.Show))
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
		effects = append(effects, "will "+count.List(a.describe(others), maxListed))
	}
	if incomplete {
		effects = append(effects, "may break connections that the incomplete preview does not show")
	}
	return strings.Join(effects, " and ")
}
