package lint

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lookups reports restrictions of lookups through which data can still leave.
func (l *linter) lookups(s *policy.Set) {
	sizes := map[*policy.Policy]int{} // of the lists that exceed the limit
	if l.view != nil {
		for _, w := range l.view.Workloads {
			if rules := s.Lookups(w); rules.OverLimit() {
				sizes[rules.Policies[0]] = len(rules.Names)
			}
		}
	}

	for _, p := range slices.Concat(s.Policies(), s.Shadows()) {
		if p.Spec.Lookups == nil {
			continue
		}
		if n := max(sizes[p], len(p.Spec.Lookups.Names)); n > policy.MaxLookupNames {
			l.add(p, "spec.lookups", checkLookups, "lookups are not restricted: %d names exceed the limit of %d",
				n, policy.MaxLookupNames).fix("combine names with wildcards")
		}
		for i, name := range p.Spec.Lookups.Names {
			if anyoneCanRegister(name) {
				l.add(p, fmt.Sprintf("spec.lookups.names[%d]", i), checkLookups,
					"%s matches domains that anyone can register", name).fix("name the domains")
			}
		}
	}
}

// anyoneCanRegister reports whether a pattern has a wildcard in a public suffix or directly below one. "*" alone is
// the way to lift a restriction, and so is no mistake.
func anyoneCanRegister(pattern string) bool {
	pattern = strings.ToLower(strings.TrimSuffix(pattern, "."))
	suffix, icann := publicsuffix.PublicSuffix(pattern)
	domain, _ := publicsuffix.EffectiveTLDPlusOne(pattern) // empty for a suffix
	return (icann || strings.ContainsAny(suffix, "*?")) && strings.ContainsAny(domain, "*?")
}
