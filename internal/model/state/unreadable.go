package state

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Unreadable is a stored policy or file that this release cannot parse, as after a rollback. The rules of the running
// workloads that it may select must not change, because rules compiled without it could allow more. New workloads get
// rules from its stand-ins (see stand_ins.go).
type Unreadable struct {
	Key  string // the key in the store, or the path of the file
	Text string
	Err  error

	subjects []subject
	standIns []policy.Policy
}

// subject is a superset of the workloads that a document selects.
type subject struct {
	Kind     string
	Metadata struct {
		Namespace, Name string
		Annotations     map[string]any
	}
	Spec struct {
		PodSelector struct {
			MatchLabels map[string]string `yaml:"matchLabels"`
		} `yaml:"podSelector"`
	}
}

// NewUnreadable reads as much as it can about the workloads that a text selects.
func NewUnreadable(key, text string, err error) Unreadable {
	u := Unreadable{Key: key, Text: text, Err: err}
	ref, _ := ParsePolicyRef(key) // the key of a file gives the zero value
	if ref.Shadow {
		return u
	}
	for _, doc := range policy.Split([]byte(text)) {
		var s subject
		if yaml.Unmarshal(doc, &s) != nil {
			s = subject{}
		}
		s.Metadata.Namespace = cmp.Or(ref.Namespace, s.Metadata.Namespace)
		u.subjects = append(u.subjects, s)
		if p, ok := standIn(key, doc, s); ok {
			u.standIns = append(u.standIns, p)
		}
	}
	if len(u.subjects) == 0 {
		u.subjects = []subject{{}} // the empty subject matches every workload
	}
	return u
}

// MaySelect reports whether the record can be about a workload.
func (u Unreadable) MaySelect(w *identity.Workload) bool {
	return slices.ContainsFunc(u.subjects, func(s subject) bool {
		for key, value := range s.Spec.PodSelector.MatchLabels {
			if native, _ := w.LabelAmong(key, value); native != value && w.Labels[key] != value {
				return false
			}
		}
		return s.Metadata.Namespace == "" || s.Metadata.Namespace == w.Namespace
	})
}

// UnreadableFor returns the key of an unreadable record that may select a workload, or "". It returns "" for a
// quarantined workload, because the quarantine must apply immediately.
func (s *State) UnreadableFor(id string) string {
	for _, u := range s.Unreadable {
		if w := s.View.Workload(id); w != nil && s.isolation(id) == nil && u.MaySelect(w) {
			return u.Key
		}
	}
	return ""
}

// OnlyUnreadable reports whether no readable policy decides about one direction of a workload.
func (s *State) OnlyUnreadable(w *identity.Workload, dir policy.Direction) bool {
	for _, p := range s.Policies.Set.About(w, dir) {
		ref := PolicyRef{Key: p.Key()}
		_, loaded := s.Policies.ByRef[ref] // false for a stand-in
		if loaded && !slices.ContainsFunc(s.Unreadable, func(u Unreadable) bool { return u.Key == ref.StoreKey() }) {
			return false
		}
	}
	return true
}
