package state

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestMergedNames(t *testing.T) {
	for _, c := range []struct {
		services map[string]string // by container
		want     string
	}{
		{map[string]string{"c-10001-db": "c-db", "c-10003-db": "c-db"}, "share the permissions of shop/c-db"},
		{map[string]string{"c-10001-db": "c-10001-db"}, "Policy shop/db does not select c-10001-db"},
		{map[string]string{"c-10001-db": "c-db"}, ""},
		{map[string]string{"c-10001-db": "c-10001-db", "c-db": "c-db"}, ""},
		{map[string]string{"c-10001-web": "c-10001-web"}, ""},
	} {
		ix := identity.NewIndex("n1")
		for name, service := range c.services {
			startPod(ix, name, service, identity.Labels{directory.ContainerLabel: service})
		}
		for _, key := range []string{identity.ServiceLabel, directory.ContainerLabel} {
			spec := policy.Spec{PodSelector: metav1.LabelSelector{MatchLabels: identity.Labels{key: "c-db"}}}
			set, err := policy.NewSet(policy.Policy{Kind: policy.KindPolicy, Namespace: "shop", Name: "db", Spec: spec})
			if err != nil {
				t.Fatal(err)
			}

			s := State{Policies: &Policies{Set: set}, View: ix.View()}
			got := strings.Join(s.MergedNames(), "\n")
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("%v, selected by %s: got %q, want %q", c.services, key, got, c.want)
			}
		}
	}
}
