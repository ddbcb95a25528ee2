// Package wildcard proposes patterns for lists of DNS names. It never proposes one below which anybody can register a
// name.
package wildcard

import (
	"cmp"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Many is the number of names in one domain from which a wildcard is proposed.
const Many = 8

// ByDomain groups names by their registrable domain. A name that is a public suffix is a group of its own.
func ByDomain(names []string) map[string][]string {
	out := map[string][]string{}
	for _, name := range names {
		domain, _ := publicsuffix.EffectiveTLDPlusOne(name)
		domain = cmp.Or(domain, name)
		out[domain] = append(out[domain], name)
	}
	return out
}

// For returns the narrowest pattern for each domain that has at least the given number of names, sorted.
func For(names []string, least int) (patterns []string) {
	for domain, names := range ByDomain(names) {
		names = slices.DeleteFunc(names, func(name string) bool { return name == domain })
		if len(names) < least {
			continue
		}
		parent := names[0]
		isOutside := func(name string) bool { return !strings.HasSuffix(name, "."+parent) }
		for parent != "" && (slices.ContainsFunc(names, isOutside) || strings.ContainsAny(parent, "*?_")) {
			_, parent, _ = strings.Cut(parent, ".")
		}
		if HasOneOwner(parent) {
			patterns = append(patterns, "*."+parent)
		}
	}
	return ordered.Union(patterns)
}

// HasOneOwner reports whether neither a domain nor its children are public suffixes, below which anybody can register.
func HasOneOwner(domain string) bool {
	owner, err := publicsuffix.EffectiveTLDPlusOne("any." + domain)
	return err == nil && len(owner) <= len(domain) && len(validation.IsDNS1123Subdomain(domain)) == 0
}

// Remedy says how to shorten a list that exceeds the limits of the filter for lookups. It names the pattern that replaces
// the most of its costly entries.
func Remedy(names []string) string {
	least := 2
	if len(names) <= policy.MaxLookupNames {
		least = 1
		isPlain := func(name string) bool { return !strings.ContainsAny(strings.TrimPrefix(name, "*."), "*?") }
		names = slices.DeleteFunc(slices.Clone(names), isPlain)
	}

	best, most := "", 0
	for _, pattern := range For(names, least) {
		n := 0
		for _, name := range names {
			if strings.HasSuffix(name, pattern[1:]) {
				n++
			}
		}
		if n > most {
			best, most = pattern, n
		}
	}
	if best == "" {
		return "remove names, or replace them by wildcards of the form *.DOMAIN"
	}
	return "replace names by a wildcard, such as " + best
}
