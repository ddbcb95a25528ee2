package permit

import (
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Modes writes the modes that policies carry. It needs only their texts, so it also serves clients of older daemons.
type Modes struct {
	Find     func(policy.Key) *api.Policy // returns an active policy, or nil
	Editable func(policy.Key) bool
	NameOf   func(service string) string // returns a valid name of an object for a service without its namespace
}

// Carriers returns unchanged edits of the policies that can carry the mode of a service without affecting another.
// If none of its own can, the result is a policy that has no other purpose.
func (m Modes) Carriers(service string, own []policy.Key, isOther func(service string) bool) (out []api.PolicyText, err error) {
	for _, key := range own {
		if p := m.Find(key); p != nil && !slices.ContainsFunc(slices.Concat(p.Selects, p.Stopped), isOther) && m.Editable(key) {
			out = append(out, api.PolicyText{PolicyName: api.PolicyName(key), Before: p.YAML, After: p.YAML})
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	separate, err := m.separate(service)
	return []api.PolicyText{separate}, err
}

// Keep returns the further edits that move the modes of the policies which some edits delete into policies that have no
// other purpose. Their services would otherwise stop enforcing.
func (m Modes) Keep(edits []api.PolicyText) (out []api.PolicyText, _ error) {
	modes := map[string]policy.Mode{}
	for _, e := range edits {
		key := policy.Key(e.PolicyName)
		if p := m.Find(key); p != nil && e.After == "" {
			for _, service := range slices.Concat(p.Selects, p.Stopped) {
				modes[service] = max(modes[service], policytext.ModeOf(e.Before, key))
			}
		}
	}

	for _, service := range slices.Sorted(maps.Keys(modes)) {
		if modes[service] <= policy.Learn {
			continue
		}
		e, err := m.separate(service)
		if err != nil {
			return nil, err
		}
		if e.After, err = RaiseMode(e.After, policy.Key(e.PolicyName), modes[service]); err != nil {
			return nil, err
		}
		out = append(out, e)
	}
	return out, nil
}

// RaiseMode returns a text in which one policy carries at least a mode.
func RaiseMode(text string, key policy.Key, mode policy.Mode) (string, error) {
	return policytext.SetMode(text, key, max(mode, policytext.ModeOf(text, key)))
}

// separate returns the policy that selects a service, and neither allows nor denies anything. It is new unless an editable
// one exists.
func (m Modes) separate(service string) (api.PolicyText, error) {
	namespace, name, _ := strings.Cut(service, "/")
	p := policy.Policy{
		Kind:      policy.KindPolicy,
		Namespace: namespace,
		Name:      "workload-mode." + m.NameOf(name),
		Comment:   []string{"Sets only the mode of this service. Other policies have its rules."},
		Spec: policy.Spec{
			PodSelector: metav1.LabelSelector{MatchLabels: map[string]string{identity.ServiceLabel: identity.LabelValue(name)}},
			NoIsolation: true,
		},
	}
	if active := m.Find(p.Key()); active != nil && m.Editable(p.Key()) {
		return api.PolicyText{PolicyName: api.PolicyName(p.Key()), Before: active.YAML, After: active.YAML}, nil
	}

	p.Name = policytext.FreeName(p.Key(), func(key policy.Key) bool { return m.Find(key) != nil })
	text, err := policy.MarshalShort(p)
	return api.PolicyText{PolicyName: api.PolicyName(p.Key()), After: string(text)}, err
}
