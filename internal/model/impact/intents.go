package impact

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// What each kind of request may cause without a question, whoever makes it. Its author has written the files and the
// arguments, so whatever these state is intended. A request's own services are those whose modes it names. A decision ends
// with its rule, so a change that overrides one asks even if it blocks nothing yet.
var (
	ForPolicies = withCommon(Kinds{api.ConsequenceEnforces: Anywhere})
	ForModes    = withCommon(Kinds{api.ConsequenceEnforces: Own, api.ConsequenceEndsEnforcement: Own})
	forReversal = withCommon(Kinds{
		api.ConsequenceEnforces:        Own,
		api.ConsequenceEndsEnforcement: Own,
		api.ConsequenceLiftsDenial:     Anywhere,
		api.ConsequenceKeepsOpen:       Anywhere,
		api.ConsequenceBreaksPlanned:   Anywhere,
	})
)

// withCommon returns the intents that all requests share, extended by those of one kind.
func withCommon(own Kinds) Kinds {
	kinds := Kinds{
		api.ConsequenceIsolates:         Anywhere,
		api.ConsequenceRestrictsLookups: Anywhere,
		api.ConsequenceClosesNode:       Anywhere,
		api.ConsequenceOpensNode:        Latent,
		api.ConsequenceBreaks:           Latent,
		api.ConsequenceIncomplete:       Latent,
		api.ConsequenceEndsIsolation:    Latent,
		api.ConsequenceOpensLookups:     Latent,
	}
	maps.Copy(kinds, own)
	return kinds
}

// intentOf returns the intent of a request. members are the services of the applications whose modes it sets.
func intentOf(r *api.ApplyRequest, p *api.Preview, members []string) Intent {
	kinds := ForPolicies
	switch {
	case slices.Contains([]string{api.DoUndo, api.DoRollback, api.DoLift, api.DoMerge}, r.Do):
		kinds = forReversal
	case r.Mode != "" || len(r.ModeLabels) > 0:
		kinds = ForModes
	}

	isOwn := func(service string) bool {
		wholeNamespaces := len(p.Modes) > len(p.ModeServices)
		return wholeNamespaces || slices.Contains(p.ModeServices, service) || slices.Contains(members, service)
	}
	return Intent{Kinds: kinds, IsOwn: isOwn}
}

// Unintended returns the consequences that a request does not intend, for the preview of a daemon of any release.
// members are the services of the applications whose modes it sets.
func Unintended(r api.ApplyRequest, p api.Preview, members ...string) []api.Consequence {
	return Judge(Consequences(p), intentOf(&r, &p, members))
}

// Mark adds the judgement of a request to the consequences of its preview, and returns the unintended ones.
func Mark(p *api.Preview, r api.ApplyRequest, view *identity.View) []api.Consequence {
	return MarkFor(p, intentOf(&r, p, membersIn(p, view)), view)
}

// MarkFor is like [Mark] for a change that has an intent of its own.
func MarkFor(p *api.Preview, intent Intent, view *identity.View) (unintended []api.Consequence) {
	words := directory.WordsOf(view)
	for i := range p.Consequences {
		c := &p.Consequences[i]
		c.Text = Describe(*c, words.End)
		c.Unintended = len(Judge(p.Consequences[i:i+1], intent)) > 0
		if c.Unintended {
			unintended = append(unintended, *c)
		}
	}
	return unintended
}

// membersIn returns the services of a preview that belong to an application whose mode it changes. A name that belongs to
// a service is no application.
func membersIn(p *api.Preview, view *identity.View) (members []string) {
	for _, c := range OfKind(p.Consequences, api.ConsequenceEnforces, api.ConsequenceEndsEnforcement) {
		service, _ := identity.ParseService(c.Service) // nothing is remembered for an invalid name
		if r := view.Remembered(service); r != nil {
			if app := r.Application(); view.Remembered(app) == nil && slices.Contains(p.ModeServices, app.String()) {
				members = append(members, c.Service)
			}
		}
	}
	return members
}

// Unlisted returns the consequences that no other field of a preview shows.
func Unlisted(list []api.Consequence) []api.Consequence {
	return OfKind(list, api.ConsequenceEnforces, api.ConsequenceEndsEnforcement, api.ConsequenceLiftsDenial)
}

// AlsoWarning returns a warning about the [Unlisted] ones of some consequences, if there are any. show is as for [Describe].
func AlsoWarning(list []api.Consequence, show func(string) string) []string {
	const maxListed = 10
	list = Unlisted(list)
	if len(list) == 0 {
		return nil
	}
	return []string{"this will also " + Enumerate(list, show, maxListed)}
}

// Enumerate describes the first of some consequences in printable text, and counts the others.
func Enumerate(list []api.Consequence, show func(string) string, limit int) string {
	texts := make([]string, len(list))
	for i, c := range list {
		texts[i] = quote.Text(Describe(c, show))
	}
	return count.List(texts, limit)
}
