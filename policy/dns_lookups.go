package policy

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// MaxLookupNames is the number of names, besides the internal ones, to which a workload's lookups can be restricted.
const MaxLookupNames = 256

// everyName is the entry of spec.lookups.names that lifts the restriction.
const everyName = "*"

// internalNames may always be looked up, because no outside party can run their name servers.
var internalNames = func() []string {
	names := []string{
		"?*", // a single label, such as the name of a container
		"*.cluster.local", "*.dns.podman", "*.docker.internal", "*.containers.internal",
		"*.10.in-addr.arpa", "*.127.in-addr.arpa", "*.254.169.in-addr.arpa", "*.168.192.in-addr.arpa", "*.d.f.ip6.arpa",
	}
	for n := 16; n < 32; n++ { // RFC 1918
		names = append(names, fmt.Sprintf("*.%d.172.in-addr.arpa", n))
	}
	for n := 64; n < 128; n++ { // RFC 6598
		names = append(names, fmt.Sprintf("*.%d.100.in-addr.arpa", n))
	}
	return names
}()

// IsInternalName reports whether every workload may look up a name, which is in lower case and has no final dot.
func IsInternalName(name string) bool {
	return slices.ContainsFunc(internalNames, func(pattern string) bool {
		return strings.HasSuffix(name, pattern[2:]) && MatchesName(pattern, name) // the first test only saves time
	})
}

// LookupRules are the DNS names that one workload may look up. The zero value allows all.
type LookupRules struct {
	Policies []*Policy         // the policies that restrict the workload's lookups
	Names    map[string]string // the allowed patterns, each with the first rule that has it
	// Suspended names a temporary rule that allows all egress, as that of a trial does. All lookups pass until it expires.
	Suspended string
}

// Lookups returns the names that a workload may look up. The names of all its policies add up.
func (s *Set) Lookups(w *identity.Workload) LookupRules {
	var out LookupRules
	for _, c := range s.lookups {
		if w != nil && c.selected(w) {
			out.Policies = append(out.Policies, c.Policy)
		}
	}
	if len(out.Policies) == 0 {
		return out
	}

	out.Names = map[string]string{}
	allow := func(name, rule string) { out.Names[name] = cmp.Or(out.Names[name], rule) }
	egress := s.orderedRules(w, Egress)
	egress.each(func(r *rule, _ bool, _ int32) {
		if r.action == ActionAllow && len(r.peers)+len(r.ports) == 0 && !r.expires.IsZero() {
			out.Suspended = r.name
		}
		for _, p := range r.peers {
			if p.kind == PeerDNSName {
				allow(p.dnsName, r.name)
			}
		}
	})
	for _, p := range out.Policies {
		for _, name := range p.Spec.Lookups.Names {
			allow(normalName(name), p.String()+" lookups")
		}
	}
	return out
}

func normalName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// Restricted reports whether some names are denied, at least when no suspension applies.
func (l LookupRules) Restricted() bool {
	return len(l.Policies) > 0 && l.Names[everyName] == "" && !l.OverLimit()
}

// OverLimit reports whether lookups are unrestricted only because the policies have too many names.
func (l LookupRules) OverLimit() bool {
	return len(l.Names) > MaxLookupNames && l.Names[everyName] == ""
}

// Patterns returns all allowed patterns, including the internal ones, in a stable order.
func (l LookupRules) Patterns() []string { return slices.Concat(internalNames, sortedKeys(l.Names)) }

// Decide returns whether a name may be looked up, and why.
func (l LookupRules) Decide(name string) (allowed bool, reason string) {
	name = normalName(name)
	switch {
	case len(l.Policies) == 0:
		return true, "no policy restricts lookups"
	case l.OverLimit():
		return true, fmt.Sprintf("lookups are not restricted, because the policies have more than %d names", MaxLookupNames)
	case IsInternalName(name):
		return true, "it is an internal name"
	}
	for _, pattern := range sortedKeys(l.Names) {
		if MatchesName(pattern, name) {
			return true, "allowed by " + l.Names[pattern]
		}
	}
	if l.Suspended != "" {
		return true, "allowed by " + l.Suspended
	}
	return false, fmt.Sprintf("%s restricts lookups, and no policy has this name", l.Policies[0])
}

// lookupLabel is a label of a name in spec.lookups. Unlike that of a host, it may begin with an underscore.
var lookupLabel = regexp.MustCompile(`^[-a-z0-9_*?]{1,63}$`)

func (c *checker) lookups(l *Lookups) {
	if l == nil {
		return
	}
	if !c.native() {
		c.add("spec.lookups", "lookups: not supported in a %s", c.kind)
	}
	invalid := func(label string) bool { return !lookupLabel.MatchString(label) || strings.Contains(label, "**") }
	for i, name := range l.Names {
		if len(name) > maxDNSName || slices.ContainsFunc(strings.Split(normalName(name), "."), invalid) {
			c.add(fmt.Sprintf("spec.lookups.names[%d]", i),
				"DNS name %q: want for example api.example.com, *.example.com or _ldap._tcp.example.com", shorten(name))
		}
	}
}
