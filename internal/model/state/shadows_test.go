package state

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestIncompleteGroupOfShadowsIsNotEvaluated(t *testing.T) {
	first := &identity.Workload{Namespace: "shop", Labels: identity.Labels{"app": "app-0"}}
	for name, tt := range map[string]struct {
		groups []string // of each shadow
		want   bool     // the first one is evaluated
	}{
		"without a group":          {[]string{""}, true},
		"one of two":               {[]string{"2/a"}, false},
		"two of two":               {[]string{"2/a", "2/a"}, true},
		"beside another group":     {[]string{"2/a", "1/b"}, false},
		"beside an incomplete one": {[]string{"", "2/b"}, true},
	} {
		byRef := map[PolicyRef]Policy{}
		for i, group := range tt.groups {
			p := snapshotPolicy(t, i, 0)
			p.Shadow, p.Annotations = true, map[string]string{"bulkhead.dev/tried-with": group}
			byRef[PolicyRefOf(&p)] = Policy{Policy: p}
		}
		snap, err := NewPolicies(byRef, time.Date(2029, 1, 1, 0, 0, 0, 0, time.UTC))
		if err != nil {
			t.Fatal(err)
		}
		if got := len(snap.Shadows.Set.About(first, policy.Ingress)) > 0; got != tt.want {
			t.Errorf("%s: got evaluated: %t, want %t", name, got, tt.want)
		}
	}
}
