package change

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestServiceToCome: a policy may name a service before its first workload, but not one that is known under another name.
func TestServiceToCome(t *testing.T) {
	labels := map[string]string{"com.docker.compose.project": "shop", "com.docker.compose.service": "db"}
	p := state.Policy{}
	p.Spec.PodSelector.MatchLabels = labels
	held := map[state.PolicyRef]state.Policy{{Key: policy.Key{Namespace: "default", Name: "shop-db"}}: p}
	db := identity.Service{Namespace: "default", Name: "db"}
	if !selectsByName(held, db, nil) {
		t.Error("a service to come is not known")
	}
	if selectsByName(held, db, []*identity.Remembered{{Namespace: "default", Name: "shop-db", Labels: labels}}) {
		t.Error("default/db is taken for a service; it is default/shop-db")
	}
}

func TestServerDefaultsAreNoChange(t *testing.T) {
	parse := func(spec string) *policy.Policy {
		list, err := policy.Parse("p", []byte("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: p}\nspec: {podSelector: {}, "+spec+"}"))
		if err != nil {
			t.Fatal(err)
		}
		return &list[0]
	}
	for _, tt := range []struct {
		file, stored string
		same         bool
	}{
		{"ingress: [{ports: [{port: 80}]}]", "policyTypes: [Ingress], ingress: [{ports: [{port: 80, protocol: TCP}]}]", true},
		{"egress: [{to: []}], ingress: []", "policyTypes: [Ingress, Egress], egress: [{}]", true},
		{"egress: [{}]", "policyTypes: [Egress], egress: [{}]", false},
		{"ingress: [{ports: [{port: 80}]}]", "ingress: [{ports: [{port: 80, protocol: UDP}]}]", false},
		{"ingress: [{from: [{podSelector: {}}]}]", "ingress: [{from: [{namespaceSelector: {}}]}]", false},
		{"ingress: []", "ingress: [{}]", false},
	} {
		if got := policytext.SameVersion(parse(tt.file), parse(tt.stored)); got != tt.same {
			t.Errorf("%s and %s: same %v, want %v", tt.file, tt.stored, got, tt.same)
		}
	}
}
