package policytext

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Parts splits rules into rules with at most one peer and one port.
func Parts(rules ...policy.Rule) (out []policy.Rule) {
	for _, r := range rules {
		for _, x := range reasons.Split(policy.Ingress, r) { // the direction makes no difference
			r.Peers = listOf(x.Peer)
			r.Ports = listOf(x.Port)
			out = append(out, r)
		}
	}
	return out
}

func listOf[T any](item *T) []T {
	if item == nil {
		return nil
	}
	return []T{*item}
}

// Without returns rules without the [Parts] that remove reports. A rule that loses none is unchanged.
func Without(rules []policy.Rule, remove func(part policy.Rule) bool) (out []policy.Rule) {
	for _, r := range rules {
		parts := Parts(r)
		if kept := slices.DeleteFunc(parts, remove); len(kept) < len(parts) {
			out = append(out, Join(kept)...)
		} else {
			out = append(out, r)
		}
	}
	return out
}

// Minus returns the rules without the parts that the others have too.
func Minus(rules, others []policy.Rule) []policy.Rule {
	known := map[string]bool{}
	for _, part := range Parts(others...) {
		known[keyOf(part)] = true
	}
	return Without(rules, func(part policy.Rule) bool { return known[keyOf(part)] })
}

// Only returns the parts of the permanent Allow rules that have one of the given permissions; see [reasons.Permission.Key].
func Only(rules []policy.Rule, d policy.Direction, permissions []string) []policy.Rule {
	return Without(rules, func(part policy.Rule) bool {
		permanent := part.Action == policy.ActionAllow && part.Expires.IsZero()
		return !permanent || !slices.Contains(permissions, reasons.Split(d, part)[0].Key())
	})
}

// FreeName returns the name of a key, or the first of NAME-2, NAME-3 and so on that is not taken.
func FreeName(key policy.Key, taken func(policy.Key) bool) string {
	for n, name := 2, key.Name; taken(key); n++ {
		key.Name = fmt.Sprint(name, "-", n)
	}
	return key.Name
}

// Join merges the rules that differ only in their ports, and then those that differ only in their peers.
func Join(rules []policy.Rule) []policy.Rule {
	rules = joinField(rules, func(r *policy.Rule) *[]policy.Port { return &r.Ports })
	return joinField(rules, func(r *policy.Rule) *[]policy.Peer { return &r.Peers })
}

func joinField[T any](rules []policy.Rule, field func(*policy.Rule) *[]T) (out []policy.Rule) {
	index := map[string]int{}
	for _, r := range rules {
		rest := r
		*field(&rest) = nil
		matchesAll := len(*field(&r)) == 0
		key := fmt.Sprint(keyOf(rest), r.Comment, matchesAll)

		if i, found := index[key]; found {
			*field(&out[i]) = slices.Concat(*field(&out[i]), *field(&r))
		} else {
			index[key] = len(out)
			out = append(out, r)
		}
	}
	return out
}

// SetRules replaces the rules of one direction. The policy isolates the same directions afterwards, even if its rules
// implied them.
func SetRules(p *policy.Policy, d policy.Direction, rules []policy.Rule) {
	isolated := typesOf(p)
	if d == policy.Ingress {
		p.Spec.Ingress = rules
	} else {
		p.Spec.Egress = rules
	}
	setTypes(p, isolated)
}

func typesOf(p *policy.Policy) (out []networkingv1.PolicyType) {
	if p.Isolates(policy.Ingress) {
		out = append(out, networkingv1.PolicyTypeIngress)
	}
	if p.Isolates(policy.Egress) {
		out = append(out, networkingv1.PolicyTypeEgress)
	}
	return out
}

func setTypes(p *policy.Policy, isolated []networkingv1.PolicyType) {
	if !slices.Equal(typesOf(p), isolated) {
		p.Spec.PolicyTypes = isolated
		p.Spec.NoIsolation = len(isolated) == 0
	}
}

// SameRules reports whether two versions of a policy have the same spec. Their texts cannot be compared: the API server
// reformats them, fills in defaults and drops empty lists.
func SameRules(a, b *policy.Policy) bool { return specOf(a) == specOf(b) }

// SameVersion reports whether two policies, which may be nil, have the same rules and the same annotations of Bulkhead.
func SameVersion(a, b *policy.Policy) bool {
	if a == nil || b == nil {
		return a == b
	}
	return SameRules(a, b) && maps.Equal(Settings(a), Settings(b))
}

func same(a, b *policy.Policy) bool {
	sameMetadata := a.Key() == b.Key() && maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations)
	return sameMetadata && a.Shadow == b.Shadow && SameRules(a, b)
}

// Settings returns the annotations that Bulkhead reads.
func Settings(p *policy.Policy) map[string]string {
	out := maps.Clone(p.Annotations)
	maps.DeleteFunc(out, func(key, _ string) bool { return !isSetting(key) })
	return out
}

func isSetting(key string) bool { return strings.HasPrefix(key, "bulkhead.dev/") }

func specOf(p *policy.Policy) string {
	parts := []string{canonical(frameOf(p))}
	for _, d := range directions {
		parts = append(parts, d.String())
		for _, r := range p.Rules(d) {
			parts = append(parts, keyOf(r))
		}
	}
	return strings.Join(parts, "\n")
}

// frameOf returns a spec without rules, in which PolicyTypes has exactly the isolated directions.
func frameOf(p *policy.Policy) policy.Spec {
	spec := p.Spec
	spec.PolicyTypes = typesOf(p)
	spec.NoIsolation = false
	spec.Ingress = nil
	spec.Egress = nil
	return spec
}

// keyOf returns a text that is equal for rules that differ only in comments and defaults.
func keyOf(r policy.Rule) string {
	r.Comment = nil
	r.Expires = r.Expires.UTC().Truncate(time.Second)
	r.Ports = slices.Clone(r.Ports)
	for i := range r.Ports {
		r.Ports[i].Protocol = cmp.Or(r.Ports[i].Protocol, identity.TCP)
	}
	return canonical(r)
}

func canonical(value any) string {
	text, _ := json.Marshal(value) // the fields of a policy always encode
	return strings.ReplaceAll(string(text), ":[]", ":null")
}
