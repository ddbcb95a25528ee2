package policy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/dnsmatch"
)

// MaxLookupNames is the number of names, besides the internal ones, to which a workload's lookups can be restricted.
const MaxLookupNames = 256

// EveryName is the entry of spec.lookups.names that lifts the restriction.
const EveryName = "*"

// internalNames may always be looked up, because no outside party can run their name servers.
var internalNames = func() []string {
	names := []string{
		"?*", // a single label, such as the name of a container
		"*." + dnsmatch.ClusterDomain, "*." + dnsmatch.PodmanDomain, "*.docker.internal", "*.containers.internal",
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
	// Internal has the patterns that are internal for this workload, besides those of [IsInternalName].
	Internal []string
	// Problem says why all lookups pass although the policies restrict them: their names exceed the limits of the
	// kernel's filter, or the workload cannot have one.
	Problem string
}

// Lookups returns the names that a workload may look up. The names of all its policies add up.
// Unlike [Set.LookupsIn], it does not know the names that are internal only in the workload's cluster.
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

	if out.Names[EveryName] == "" {
		out.Problem = cmp.Or(out.excess(), w.OpenLookups)
	}
	return out
}

// LookupsIn is like [Set.Lookups] for a workload in a view.
func (s *Set) LookupsIn(v *identity.View, w *identity.Workload) LookupRules {
	out := s.Lookups(w)
	if w != nil {
		out.Internal = v.InternalNames(w)
	}
	return out
}

func normalName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// Restricted reports whether some names are denied, at least when no suspension applies.
func (l LookupRules) Restricted() bool {
	return len(l.Policies) > 0 && l.Names[EveryName] == "" && l.Problem == "" && len(l.Names) <= MaxLookupNames
}

// Stops reports whether some names are denied now.
func (l LookupRules) Stops() bool { return l.Restricted() && l.Suspended == "" }

// OverLimit reports whether lookups are unrestricted because the names exceed the limits of the kernel's filter.
func (l LookupRules) OverLimit() bool { return l.Names[EveryName] == "" && l.excess() != "" }

// excess says how the names exceed the limits of the kernel's filter, or returns "".
func (l LookupRules) excess() string {
	if len(l.Names) == 0 { // most workloads, at each change of their peers
		return ""
	}
	if len(l.Names) > MaxLookupNames {
		return fmt.Sprintf("%d names exceed the limit of %d", len(l.Names), MaxLookupNames)
	}
	if dnsmatch.Fits(slices.AppendSeq(slices.Clone(internalNames), maps.Keys(l.Names))) != nil {
		return "the names have too many wildcards within labels for the filter"
	}
	return ""
}

// CheckLookupNames returns an error if a list of distinct names exceeds the limits of the kernel's filter.
func CheckLookupNames(names []string) error {
	l := LookupRules{Names: map[string]string{}}
	for _, name := range names {
		l.Names[normalName(name)] = name
	}
	if l.OverLimit() {
		return errors.New(l.excess())
	}
	return nil
}

// Patterns returns all allowed patterns, including the internal ones, in a stable order.
func (l LookupRules) Patterns() []string {
	return slices.Concat(internalNames, l.Internal, sortedKeys(l.Names))
}

// IsInternal reports whether the workload may look up a name whatever its policies say. The name is in lower case and has
// no final dot.
func (l LookupRules) IsInternal(name string) bool {
	return IsInternalName(name) || slices.ContainsFunc(l.Internal, func(pattern string) bool { return MatchesName(pattern, name) })
}

// Decide returns whether a name may be looked up, and why.
func (l LookupRules) Decide(name string) (allowed bool, reason string) {
	name = normalName(name)
	switch {
	case len(l.Policies) == 0:
		return true, "no policy restricts lookups"
	case !l.Restricted() && l.Names[EveryName] == "":
		return true, "lookups are not restricted: " + cmp.Or(l.Problem, l.excess())
	case l.IsInternal(name):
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

// Evaluate decides the lookup of a name. A lookup has only an egress side.
func (l LookupRules) Evaluate(name string) SideDecision {
	allowed, reason := l.Decide(name)
	d := SideDecision{Isolated: l.Restricted(), Reason: reason, LookupDenied: !allowed}
	if allowed {
		d.Verdict = Allow
	}
	return d
}

// afterLookup returns the decision at the client's egress, given the one for the connection alone.
func (s *Set) afterLookup(v *identity.View, c Connection, d SideDecision) SideDecision {
	if c.Lookup == "" || len(s.lookups) == 0 {
		return d
	}
	rules := s.LookupsIn(v, c.Client.Workload)
	allowed, reason := rules.Decide(c.Lookup)
	if allowed {
		return d
	}

	list := rules.Policies[0]
	reason = fmt.Sprintf("the lookup of %s is denied: %s", c.Lookup, reason)
	d.Steps = append(d.Steps, Step{Tier: "lookups", Policy: list.String(), Source: list.Source, Outcome: "deny", Text: reason})
	if d.Verdict == Allow {
		d = SideDecision{Isolated: d.Isolated, Policies: d.Policies, Narrow: d.Narrow, Steps: d.Steps, Reason: reason}
		d.Isolators = []Key{list.Key()}
	} else {
		d.Reason += "; " + reason
	}
	d.LookupDenied = true
	return d
}

// lookupLabel is a label of a name in spec.lookups. Unlike that of a host, it may begin with an underscore.
var lookupLabel = regexp.MustCompile(`^[-a-z0-9_*?]+$`)

func (c *checker) lookups(l *Lookups) {
	if l == nil {
		return
	}
	if !c.native() {
		c.add("spec.lookups", "lookups: not supported in a %s", c.kind)
	}
	invalid := func(label string) bool {
		return len(label) > 63 || !lookupLabel.MatchString(label) || strings.Contains(label, "**")
	}
	for i, name := range l.Names {
		if len(name) > maxDNSName || slices.ContainsFunc(strings.Split(normalName(name), "."), invalid) {
			c.add(fmt.Sprintf("spec.lookups.names[%d]", i),
				"DNS name %q: want for example api.example.com, *.example.com or _ldap._tcp.example.com", shorten(name))
		}
	}
}
