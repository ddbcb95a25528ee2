package rollout

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/wildcard"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// lookupsQuestion begins the ID of the question about a service's list. An answer is listedChoice, or the names and
	// patterns to add, joined by "+". The list itself records it.
	lookupsQuestion = "lookups:"
	listedChoice    = "listed"
)

// completeList returns the names for the list of a service, given those that it has so far. If it needs a decision first,
// it adds that to the plan and returns false. tried means that the list is a shadow already.
func (r *Run) completeList(plan *Plan, row api.ServiceLookups, names []string, tried bool) (_ []string, complete bool) {
	waitf := func(format string, args ...any) {
		plan.Waitf("", "DNS stays open for %s: %s", r.Facts.Words.Name(row.Service), Sayf(format, args...))
	}

	// A name whose calls are denied needs no decision: its lookup serves nothing, and it may be an attacker's.
	row.Requested = slices.DeleteFunc(slices.Clone(row.Requested), func(name string) bool { return slices.Contains(row.Blocked, name) })

	// A name that changes would be denied tomorrow. A list that is being tried raises the question only for new names.
	patterns := wildcard.For(ordered.Union(names, row.Requested), wildcard.Many)
	if tried {
		patterns = slices.DeleteFunc(patterns, func(pattern string) bool {
			return accepts(r.Opts.Accept, RiskBreaks, row.Service) || len(unmatched(row.Requested, pattern)) == len(row.Requested)
		})
	}
	q := r.Facts.listQuestion(row.Service, patterns)
	q.Answer = r.Opts.Answers[q.ID]
	if q.Answer != "" || len(patterns) > 0 {
		plan.raise(q)
		if q.Open() {
			waitf("%s To allow all such names: %s; to allow only those seen so far: %s", q.Text,
				r.listCommand(row.Service, q.Choices[0].Name), r.listCommand(row.Service, listedChoice))
			return nil, false
		}
	}

	requested := row.Requested
	for entry := range strings.SplitSeq(strings.ToLower(q.Answer), "+") {
		if entry == "" || entry == listedChoice {
			continue
		}
		if i := strings.LastIndexAny(entry, "*?"); i >= 0 {
			if _, domain, _ := strings.Cut(entry[i:], "."); !wildcard.HasOneOwner(domain) {
				waitf("the answer %s matches domains that anyone can register; name the domains", quote.Text(entry))
				return nil, false
			}
		}
		names, requested = append(unmatched(names, entry), entry), unmatched(requested, entry)
	}

	all := ordered.Union(names, row.Ruled)
	if err := policy.CheckLookupNames(all); err != nil {
		waitf("%v; %s, and give them as the answer to %s", err, wildcard.Remedy(all), r.Facts.question(q.ID))
		return nil, false
	}
	if len(requested) == 0 || accepts(r.Opts.Accept, RiskBreaks, row.Service) {
		return names, true
	}

	const maxListed = 5
	for _, name := range requested[:min(len(requested), maxListed)] {
		allow := r.listCommand(row.Service, strings.TrimPrefix(q.Answer+"+"+name, "+")) // only this step edits a shadow
		waitf("it also looked up %s; to deny that, add --accept %s:%s; to allow it: %s", name, RiskBreaks, r.Facts.Words.Name(row.Service), allow)
	}
	return nil, false
}

func (f *Facts) listQuestion(service string, patterns []string) api.Question {
	q := api.Question{
		ID:        lookupsQuestion + service,
		Service:   service,
		Direction: policy.Egress.String(),
		Text:      fmt.Sprintf("Which further names may %s look up?", f.Words.Name(service)),
		Required:  true,
	}
	if len(patterns) > 0 {
		q.Text = fmt.Sprintf("%s looks up many names that match %s. May it look up all of them?",
			f.Words.Name(service), List(patterns))
		q.Choices = []api.Choice{{Name: strings.Join(patterns, "+"), Effect: "every name that matches; its name servers can receive data"}}
	}
	q.Choices = append(q.Choices, api.Choice{Name: listedChoice, Effect: "only the names seen so far; a new one fails"})
	return q
}

func (r *Run) listCommand(service, choice string) Suggestion {
	c := command.ListLookups(service, choice).Option("--accept", strings.Join(r.Opts.Accept, ",")).Out(r.Opts.Out)
	return r.Facts.Suggest(advice.Restrict, c, service).unlisted()
}

// unmatched returns the names that a pattern does not include.
func unmatched(names []string, pattern string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return effect.Includes(pattern, name) })
}
