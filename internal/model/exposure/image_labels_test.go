package exposure

import (
	"slices"
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestPermissionRestsOnImage(t *testing.T) {
	ix := identity.NewIndex("node")
	for _, name := range modeltest.Services {
		w := modeltest.Workload(name)
		if w.Service.Name == "a" { // in both namespaces
			w.Labels = naming.WithInherited(w.Labels, identity.Labels{"vendor": "acme"})
		}
		ix.Upsert(w)
	}
	by := func(key, value string) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchLabels: map[string]string{key: value}}
	}

	for _, tt := range []struct {
		name          string
		subject, peer *metav1.LabelSelector
		action        policy.Action
		want          []string
	}{
		{"a peer", by("app", "b"), by("vendor", "acme"), policy.ActionAllow, []string{"shop/a", "shop/b"}},
		{"a subject", by("vendor", "acme"), by("app", "b"), policy.ActionAllow, []string{"shop/a"}},
		{"a label of the container", by("app", "b"), by("app", "a"), policy.ActionAllow, nil},
		{"another value", by("app", "b"), by("vendor", "other"), policy.ActionAllow, nil},
		{"a denial", by("app", "b"), by("vendor", "acme"), policy.ActionDeny, nil},
	} {
		rule := policy.Rule{Action: tt.action, Peers: []policy.Peer{{PodSelector: tt.peer}}}
		spec := policy.Spec{PodSelector: *tt.subject, PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}, Ingress: []policy.Rule{rule}}
		set, err := policy.NewSet(policy.Policy{Kind: policy.KindPolicy, Namespace: "shop", Name: "p", Spec: spec})
		if err != nil {
			t.Fatal(err)
		}
		out, err := Of(&Input{State: stateOf(t, ix.View(), set), Now: time.Now()}, api.ExposureRequest{})
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for _, s := range out.Services {
			if slices.ContainsFunc(s.Limits, func(limit string) bool { return strings.Contains(limit, "vendor, which shop/a has from its image") }) {
				got = append(got, s.Service)
			}
		}
		if slices.Sort(got); !slices.Equal(got, tt.want) {
			t.Errorf("%s: the limit is stated for %v, want %v", tt.name, got, tt.want)
		}
	}
}
