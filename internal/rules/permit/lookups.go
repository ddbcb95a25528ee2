package permit

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/wildcard"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// LookupPolicy returns the policy that restricts the lookups of one service. It is separate from the service's other
// rules, because a file may replace those, and a daemon of v0.5.0 ignores the permissions of a policy that has
// spec.lookups. Without a selector, it selects the service by its name.
func LookupPolicy(s identity.Service, selector *metav1.LabelSelector, names []string) policy.Policy {
	const maxLength = 200
	name := strings.Trim(notInLookupPolicyName.ReplaceAllString(strings.ToLower(s.Name), "-"), "-")
	if name != s.Name || len(name) > maxLength { // keep the names of different services apart
		sum := sha256.Sum256([]byte(s.Name))
		name = strings.TrimPrefix(fmt.Sprintf("%.*s-%x", maxLength, name, sum[:3]), "-")
	}
	if selector == nil {
		selector = &metav1.LabelSelector{MatchLabels: map[string]string{identity.ServiceLabel: identity.LabelValue(s.Name)}}
	}
	return policy.Policy{
		Kind:      policy.KindPolicy,
		Namespace: s.Namespace,
		Name:      name + LookupPolicySuffix,
		Spec:      policy.Spec{NoIsolation: true, PodSelector: *selector, Lookups: &policy.Lookups{Names: names}},
	}
}

// LookupPolicySuffix ends the name of a [LookupPolicy].
const LookupPolicySuffix = "-lookups"

var notInLookupPolicyName = regexp.MustCompile(`[^a-z0-9-]+`)

// WithLookups returns the text of a service's own policy with a list of lookups.
func WithLookups(own policy.Policy, text string, list *policy.Lookups) (string, error) {
	own.Spec.Lookups = list
	return policytext.Rewrite(text, own)
}

// IsLookupPolicy reports whether p, which may be nil, does nothing but list lookups.
func IsLookupPolicy(p *policy.Policy) bool {
	if p == nil || p.Spec.Lookups == nil || p.Kind != policy.KindPolicy {
		return false
	}
	plain := LookupPolicy(identity.Service{Namespace: p.Namespace}, &p.Spec.PodSelector, p.Spec.Lookups.Names)
	return policytext.SameRules(p, &plain)
}

// RefusesLookup reports whether a user has denied a name with [Writer.DenyLookup].
func RefusesLookup(rules policy.LookupRules, name string) bool {
	return slices.ContainsFunc(rules.Policies, func(p *policy.Policy) bool {
		return slices.ContainsFunc(strings.Fields(p.Annotations[policytext.RefusedLookupsAnnotation]), func(pattern string) bool {
			return policy.MatchesName(pattern, name)
		})
	})
}

// AllowLookup lets a workload's service look up the names that match a pattern.
func (w *Writer) AllowLookup(client *identity.Workload, pattern string) error {
	return w.atomically(func() error { return w.allowLookup(client, normalName(pattern)) })
}

// ListLookup is like AllowLookup, but also lists a name that a dnsName rule allows, so that it outlasts that rule.
func (w *Writer) ListLookup(client *identity.Workload, pattern string) error {
	pattern = normalName(pattern)
	listsIt := func(p *policy.Policy) bool {
		return slices.ContainsFunc(p.Spec.Lookups.Names, func(entry string) bool { return effect.Includes(normalName(entry), pattern) })
	}
	lacksEntry := func(rules policy.LookupRules) bool {
		return rules.Restricted() && !rules.IsInternal(pattern) && !slices.ContainsFunc(rules.Policies, listsIt)
	}
	if !slices.ContainsFunc(w.lookupsOf(client), lacksEntry) {
		return nil
	}
	return w.atomically(func() error { return w.addToList(client, pattern) })
}

func (w *Writer) allowLookup(client *identity.Workload, pattern string) error {
	if mayLookUp(w.lookupsOf(client), pattern) {
		return nil
	}
	return w.addToList(client, pattern)
}

// newList returns an empty list for the service of a workload. It returns nil if that would restrict a workload that may
// look up every name now.
func (w *Writer) newList(client *identity.Workload, all []policy.LookupRules) *policy.Policy {
	if slices.ContainsFunc(all, func(l policy.LookupRules) bool { return len(l.Policies) == 0 }) {
		return nil
	}
	p := LookupPolicy(client.Service, w.selectorOf(client), nil)
	p.Name = policytext.FreeName(p.Key(), func(key policy.Key) bool { return w.find(key) != nil || w.shadowOf(key) != nil })
	return &p
}

func (w *Writer) addToList(client *identity.Workload, pattern string) error {
	before := w.lookupsOf(client)
	var p *policy.Policy
	own := w.ownLists(client, before, IsLookupPolicy)
	if len(own) == 0 && w.Live {
		own = w.ownLists(client, before, anyPolicy)
	}
	if len(own) > 0 {
		p = own[0]
	} else {
		p = w.newList(client, before)
		if p == nil {
			return fmt.Errorf("only some %ss of %s are restricted; add the name to spec.lookups.names of their policy",
				w.universe.Words.Pod(), w.nameOf(client))
		}
	}

	next := withRefusals(*p, func(refused []string) []string { return withoutIncluded(refused, pattern) })
	names := p.Spec.Lookups.Names
	if pattern != policy.EveryName { // denying that again restores the list
		names = withoutIncluded(names, pattern)
	}
	next.Spec.Lookups = &policy.Lookups{Names: append(slices.Clip(names), pattern)}

	var err error
	w.draft, err = w.with(next)
	return err
}

// DenyLookup stops a workload's service from looking up the names that match a pattern. For [policy.EveryName], it only
// removes that entry. It never begins a restriction, because that would deny other names.
func (w *Writer) DenyLookup(client *identity.Workload, pattern string) error {
	pattern = normalName(pattern)
	return w.atomically(func() (err error) {
		for _, p := range w.listsForRefusal(client, pattern) {
			next := *p
			isEntry := func(name string) bool { return name == pattern }
			names := slices.DeleteFunc(slices.Clone(p.Spec.Lookups.Names), isEntry)
			if pattern != policy.EveryName {
				names = withoutIncluded(names, pattern)
				next = withRefusals(next, func(refused []string) []string { return append(withoutIncluded(refused, pattern), pattern) })
			}
			next.Spec.Lookups = &policy.Lookups{Names: names}
			if w.draft, err = w.with(next); err != nil {
				return err
			}
		}

		for _, rules := range w.lookupsOf(client) {
			if len(rules.Policies) == 0 {
				return command.Errorf("no policy restricts lookups, and a list has only the allowed names; to write one: %s",
					command.RestrictLookups(w.nameOf(client)))
			}
			if err := deniesLookup(rules, pattern); err != nil {
				if rules.Names[pattern] != "" {
					return fmt.Errorf("%w; remove the name there", err)
				}
				return err
			}
		}

		// The list would be as intended, but without effect.
		for _, pod := range w.universe.Of(client.Service) {
			if reason := pod.Workload.OpenLookups; reason != "" {
				return fmt.Errorf("the lookups of %s cannot be filtered: %s", pod.Workload.Name, reason)
			}
		}
		if now := w.result().At(w.Now).LookupsIn(w.View, client); now.Suspended != "" {
			w.pendingf("the lookup still passes until rule %s expires", now.Suspended)
		} else if err := deniesLookup(now, pattern); err != nil {
			w.pendingf("the lookup still passes until a rule expires: %v", err)
		}
		if w.Enforces != nil && !w.Enforces(client) {
			w.notef("%s is not in mode enforce, so the lookup still passes; to enforce it: %s",
				w.nameOf(client), command.Protect(w.nameOf(client)))
		}
		return nil
	})
}

// listsForRefusal returns the lists that record a denial. A service that only shares its lists gets one of its own.
func (w *Writer) listsForRefusal(client *identity.Workload, pattern string) []*policy.Policy {
	all := w.lookupsOf(client)
	own := w.ownLists(client, all, anyPolicy)
	if len(own) == 0 && pattern != policy.EveryName && !RefusesLookup(all[0], pattern) {
		if p := w.newList(client, all); p != nil {
			own = append(own, p)
		}
	}
	return own
}

// deniesLookup returns an error unless rules deny all outside names that match a pattern.
func deniesLookup(rules policy.LookupRules, pattern string) error {
	if pattern == policy.EveryName && rules.Restricted() {
		return nil
	}
	if allowed, reason := rules.Decide(pattern); allowed && (pattern != policy.EveryName || rules.Problem != "") {
		return errors.New(reason)
	}
	for _, name := range slices.Sorted(maps.Keys(rules.Names)) {
		if effect.Includes(pattern, name) && (pattern != policy.EveryName || name == pattern) {
			return fmt.Errorf("%s is allowed by %s", name, rules.Names[name])
		}
	}
	return nil
}

func normalName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// withoutIncluded returns the entries of a list that a pattern does not include.
func withoutIncluded(list []string, pattern string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(entry string) bool { return effect.Includes(pattern, normalName(entry)) })
}

// withRefusals returns a policy with an edited list of refused patterns. It keeps only the latest ones.
func withRefusals(p policy.Policy, edit func([]string) []string) policy.Policy {
	list := edit(strings.Fields(p.Annotations[policytext.RefusedLookupsAnnotation]))
	annotations := map[string]string{}
	maps.Copy(annotations, p.Annotations)
	annotations[policytext.RefusedLookupsAnnotation] = strings.Join(list[max(0, len(list)-policy.MaxLookupNames):], " ")
	if len(list) == 0 {
		delete(annotations, policytext.RefusedLookupsAnnotation)
	}
	p.Annotations = annotations
	return p
}

func anyPolicy(*policy.Policy) bool { return true }

// ownLists returns the restricting policies of some kind that the Writer may edit for the service of a workload.
func (w *Writer) ownLists(client *identity.Workload, all []policy.LookupRules, kind func(*policy.Policy) bool) (out []*policy.Policy) {
	for _, p := range all[0].Policies {
		if kind(p) && w.mayEdit(p) && w.selectsOnly(p, client) && w.selectsAll(p, client) {
			out = append(out, p)
		}
	}
	return out
}

// lookupsOf returns the permanent rules for each variant of a workload's service.
func (w *Writer) lookupsOf(client *identity.Workload) []policy.LookupRules {
	if len(w.universe.Of(client.Service)) == 0 {
		w.universe.Include(client)
	}
	pods := w.universe.Of(client.Service)
	return w.lookupsIn(effect.Permanent(w.setFor(pods)), pods)
}

// lookupsIn returns the rules of a set for each pod. It assumes that their lookups can be filtered, so that a list stays
// right when a pod moves to a node that can.
func (w *Writer) lookupsIn(set *policy.Set, pods []*effect.Party) (out []policy.LookupRules) {
	for _, pod := range pods {
		filtered := *pod.Workload
		filtered.OpenLookups = ""
		out = append(out, set.LookupsIn(w.View, &filtered))
	}
	return out
}

func mayLookUp(all []policy.LookupRules, pattern string) bool {
	return !slices.ContainsFunc(all, func(rules policy.LookupRules) bool { return !effect.MayLookUp(rules, pattern) })
}

// checkLookupLimits returns an error if the edits since an earlier draft give a pod more names than its filter can hold,
// because all of its lookups would then pass.
func (w *Writer) checkLookupLimits(earlier draft) error {
	for i, v := range w.edits {
		if v.policy == nil || (i < len(earlier.edits) && earlier.edits[i] == v) || !hasNames(v.policy) {
			continue
		}

		pods := w.universe.Selected(v.policy)
		before, after := w.horizons(time.Time{}, earlier.setFor(pods)), w.horizons(time.Time{}, w.setFor(pods))
		for at := range before {
			old := w.lookupsIn(before[at], pods)
			for j, next := range w.lookupsIn(after[at], pods) {
				if next.Problem != "" && old[j].Restricted() {
					return fmt.Errorf("every lookup of %s would pass, because %s; %s",
						pods[j].DisplayName(w.universe.Words), next.Problem, wildcard.Remedy(slices.Collect(maps.Keys(next.Names))))
				}
			}
		}
	}
	return nil
}

// hasNames reports whether a policy adds to the names that workloads may look up.
func hasNames(p *policy.Policy) bool {
	return p.Spec.Lookups != nil || slices.ContainsFunc(p.Spec.Egress, func(r policy.Rule) bool {
		return slices.ContainsFunc(r.Peers, func(peer policy.Peer) bool { return peer.DNSName != "" })
	})
}
