package effect

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// DNSPorts are those on which the filter for lookups reads queries, to any address.
var DNSPorts = portset.Range(identity.UDP, identity.DNSPort, identity.DNSPort).
	Or(portset.Range(identity.TCP, identity.DNSPort, identity.DNSPort))

// LookupChange is a difference in the DNS names that a pod may look up.
type LookupChange struct {
	Gained bool
	Name   string   // a pattern, or [policy.EveryName] if a restriction begins or ends
	Except []string // the narrower patterns that both versions allow
}

// LookupChanges returns the differences between two sets in the lookups of a pod. Losing a restriction is a gain.
func (u *Universe) LookupChanges(subject *Party, before, after *policy.Set) []LookupChange {
	return CompareLookups(before.LookupsIn(u.View, subject.Workload), after.LookupsIn(u.View, subject.Workload))
}

// CompareLookups is like [Universe.LookupChanges] for two versions of the rules.
func CompareLookups(old, next policy.LookupRules) []LookupChange {
	return slices.Concat(additions(old, next, true), additions(next, old, false))
}

// additions returns the lookups that only the second rules allow.
func additions(from, to policy.LookupRules, gained bool) (out []LookupChange) {
	if !from.Stops() {
		return nil
	}
	allowed := slices.Sorted(maps.Keys(from.Names))
	if !to.Stops() {
		return []LookupChange{{gained, policy.EveryName, allowed}}
	}
	for _, name := range slices.Sorted(maps.Keys(to.Names)) {
		if MayLookUp(from, name) {
			continue
		}
		c := LookupChange{Gained: gained, Name: name}
		if strings.ContainsAny(name, "*?") {
			c.Except = slices.DeleteFunc(slices.Clone(allowed), func(entry string) bool { return !Includes(name, entry) })
		}
		out = append(out, c)
	}
	return out
}

// MayLookUp reports whether rules allow every name that matches a pattern.
func MayLookUp(rules policy.LookupRules, pattern string) bool {
	return rules.Names[pattern] != "" || !slices.ContainsFunc(namesLike(pattern), func(name string) bool {
		allowed, _ := rules.Decide(name)
		return !allowed
	})
}

// MayLookUpAny reports whether rules allow every name that matches a pattern, or have an entry that it includes.
func MayLookUpAny(rules policy.LookupRules, pattern string) bool {
	for entry := range rules.Names {
		if Includes(pattern, entry) {
			return true
		}
	}
	return MayLookUp(rules, pattern)
}

// Includes reports whether a pattern matches every name that another one matches.
func Includes(wide, narrow string) bool {
	return !slices.ContainsFunc(namesLike(narrow), func(name string) bool { return !policy.MatchesName(wide, name) })
}

// namesLike returns a short and a long name that match a pattern. No pattern has their filler literally, so they both
// match only the patterns that include this one.
func namesLike(pattern string) []string {
	long := strings.NewReplacer("*", "~~", "?", "~").Replace(pattern)
	if pattern == policy.EveryName || strings.HasPrefix(pattern, "*.") {
		long = "~." + long
	}
	return []string{strings.NewReplacer("*", "~", "?", "~").Replace(pattern), long}
}
