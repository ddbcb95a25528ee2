package names

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// learnAliases records the targets in a trusted response, which is delivered after it returns.
func (t *Tracker) learnAliases(ctx context.Context, response []byte) {
	l, ok := dnspacket.ReadLookup(response)
	if !ok || !t.Aliases.Learn(l, t.scope.Now()) {
		return
	}
	t.noteAliases()
	if t.OnAlias != nil {
		t.OnAlias(ctx)
	}
}

// noteAliases has the aliases stored if they have changed and any rule depends on them.
func (t *Tracker) noteAliases() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if version := t.Aliases.Version(); t.usesAliases && version != t.aliasVersion {
		t.aliasVersion = version
		t.changed()
	}
}

// asAskedLocked returns an answer as the responses to the allowed names that lead to it by CNAME records. A resolver
// library asks for a target itself when it still has the alias, but its application asked for one of those names.
func (t *Tracker) asAskedLocked(a flow.Answer) (out []flow.Answer) {
	if len(a.Names) == 0 || len(t.entries) == 0 {
		return []flow.Answer{a}
	}
	hasRule := func(name string) bool {
		return slices.ContainsFunc(t.entries, func(e policy.NameEntry) bool { return policy.MatchesName(e.Name, name) })
	}
	for _, source := range t.Aliases.Sources(a.Names[0]) {
		if hasRule(source) {
			out = append(out, withAlias(source, a))
		}
	}
	if len(out) == 0 || hasRule(a.Names[0]) {
		out = append(out, a)
	}
	return out
}

// withAlias returns the answer for a name whose CNAME record leads to the queried name of a.
func withAlias(name string, a flow.Answer) flow.Answer {
	a.Names = append([]string{name}, a.Names...)
	a.Addrs, a.Targets = slices.Clone(a.Addrs), slices.Clone(a.Targets)
	for i := range a.Addrs {
		a.Addrs[i].Owner++
	}
	for i := range a.Targets {
		a.Targets[i].Owner++
	}
	return a
}
