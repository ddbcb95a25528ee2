package impact

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
)

// Consequences returns those of a preview. For an older daemon, which does not list them, it returns the ones that the
// other fields show.
func Consequences(p api.Preview) []api.Consequence {
	if len(p.Consequences) > 0 {
		return p.Consequences
	}
	out := ofCalls(&p)
	for _, service := range p.NewlyEnforced {
		out = append(out, api.Consequence{Kind: api.ConsequenceEnforces, Service: service})
	}
	for _, side := range p.Opened {
		out = append(out, api.Consequence{Kind: api.ConsequenceEndsIsolation, Cause: side})
	}
	return out
}

// ofCalls returns the consequences for the observed calls of a preview, and for those that it lacks.
func ofCalls(p *api.Preview) (out []api.Consequence) {
	for _, row := range p.Breaks {
		out = append(out, api.Consequence{Kind: api.ConsequenceBreaks, Call: &row.Edge, Cause: row.Reason})
	}
	for _, row := range p.Denies {
		if !row.Already {
			out = append(out, api.Consequence{Kind: api.ConsequenceBreaks, Call: &row.Edge, Cause: row.Reason, Latent: true})
		}
	}
	if len(p.Incomplete) > 0 {
		out = append(out, api.Consequence{Kind: api.ConsequenceIncomplete, Cause: strings.Join(p.Incomplete, "; "), Latent: !p.Enforced})
	}
	return out
}

// Describe returns a consequence as the end of a sentence such as "the change would ...". show returns the name to print
// for a service or another end.
func Describe(c api.Consequence, show func(string) string) string {
	service := show(c.Service)
	switch c.Kind {
	case api.ConsequenceBreaks:
		return "break " + callText(*c.Call, show)
	case api.ConsequenceBreaksLookup:
		return "stop " + show(c.Call.Client) + " from looking up " + c.Call.Server
	case api.ConsequenceBreaksPlanned:
		return "deny " + callText(*c.Call, show) + ", which you have allowed"
	case api.ConsequenceLiftsDenial:
		return "allow " + callText(*c.Call, show) + ", which you have denied"
	case api.ConsequenceKeepsOpen:
		return "allow " + callText(*c.Call, show) + " by the rule " + c.Cause + ", although you have denied it"
	case api.ConsequenceIncomplete:
		if c.Service != "" {
			return "rely on an incomplete preview of " + service + ": " + c.Cause
		}
		return "rely on an incomplete preview: " + c.Cause
	case api.ConsequenceEnforces:
		return "enforce " + service
	case api.ConsequenceEndsEnforcement:
		return "end the enforcement of " + service
	case api.ConsequenceIsolates:
		return "isolate " + service
	case api.ConsequenceEndsIsolation, api.ConsequenceOpensLookups, api.ConsequenceOpensNode:
		return "open " + Side(c, show)
	case api.ConsequenceClosesNode:
		return "close " + service + " to its " + show(identity.Node.String())
	case api.ConsequenceRestrictsLookups:
		return "restrict the lookups of " + service
	}
	return fmt.Sprintf("have the consequence %q, which this program is too old to know", c.Kind)
}

// callText names an outside server as the commands for its call do.
func callText(e api.Edge, show func(string) string) string {
	e = apirow.ByName(e)
	e.Client, e.Server = show(e.Client), show(e.Server)
	return apirow.NameOfRow(&e)
}

// Side names the part of a service that a consequence opens.
func Side(c api.Consequence, show func(string) string) string {
	switch {
	case c.Service == "": // an older daemon gives only this text
		return c.Cause
	case c.Kind == api.ConsequenceOpensLookups:
		return "the lookups of " + show(c.Service)
	case c.Kind == api.ConsequenceOpensNode:
		return "the " + show(identity.Node.String()) + "'s access to " + show(c.Service)
	}
	return c.Direction + " of " + show(c.Service)
}

// OpeningWarnings returns a warning for each service that loses its last isolating policy in a direction, or its last list of
// lookups. The learned edges would not reveal such a change. enforced names those parts of the services in mode enforce.
func OpeningWarnings(list []api.Consequence, view *identity.View) (warnings, enforced []string) {
	outcomes := map[string]string{
		api.ConsequenceEndsIsolation: " is no longer isolated: all traffic passes unless a policy denies it",
		api.ConsequenceOpensLookups:  " are no longer restricted: data can leave in DNS names",
		api.ConsequenceOpensNode:     " is no longer restricted: every container on the host network reaches every port",
	}
	words := directory.WordsOf(view)
	for _, c := range list {
		if outcomes[c.Kind] == "" || len(warnings) >= change.MaxWarnings {
			continue
		}
		side := Side(c, words.End)
		warnings = append(warnings, side+outcomes[c.Kind])
		if !c.Latent {
			enforced = append(enforced, side)
		}
	}
	return warnings, enforced
}
