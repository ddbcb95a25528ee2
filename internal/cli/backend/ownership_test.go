package backend

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestOnlyOwnedKeysAreRefused(t *testing.T) {
	const (
		tracked  = "argocd.argoproj.io/tracking-id: 'store:a'"
		recorded = lastApplied + `: '{"metadata": {"annotations": {"mode.bulkhead.dev/db": "enforce"}}}'`
		declared = "mode.bulkhead.dev/db: enforce"
	)
	for _, tt := range []struct{ kind, annotations, manager, owned, want string }{
		{"Namespace", tracked, "argocd-controller", "team", ""},
		{"Namespace", declared, "argocd-controller", "mode.bulkhead.dev/db", "Argo CD"},
		{"Namespace", declared, "argocd-controller", "mode.bulkhead.dev/db-2", ""},
		{"Namespace", recorded, "argocd-controller", lastApplied, "Argo CD"},
		{"Namespace", "argocd.argoproj.io/sync-options: Replace=true", "argocd-controller", "team", "Argo CD"},
		{"Namespace", tracked, "kubectl", "team", `Argo CD ("store")`}, // its fields are unknown
		{"Namespace", declared, "helm-controller", "mode.bulkhead.dev/db", "Flux"},
		{"Namespace", declared + ", kustomize.toolkit.fluxcd.io/reconcile: disabled", "kustomize-controller", "mode.bulkhead.dev/db", ""},
		{"Policy", tracked, "argocd-controller", "team", ""},
		{"Policy", declared, "kustomize-controller", "mode.bulkhead.dev/db", "Flux"},
	} {
		text := fmt.Sprintf("{kind: %s, metadata: {name: a, annotations: {%s}, managedFields: [{manager: %s, "+
			"fieldsV1: {'f:metadata': {'f:annotations': {'f:%s': {}}}}}]}}", tt.kind, tt.annotations, tt.manager, tt.owned)
		var before object
		if err := yaml.Unmarshal([]byte(text), &before); err != nil {
			t.Fatal(err)
		}
		after := before.clone()
		after.setMode("db", "alert")
		if got := managedBy(edit{&before, after}); got != tt.want {
			t.Errorf("%s: managed by %q, want %q", text, got, tt.want)
		}
		if after.Spec = map[string]any{"egress": []any{}}; tt.kind == "Policy" && managedBy(edit{&before, after}) == "" {
			t.Errorf("%s: an edit of its spec is not refused", text)
		}
	}
}

func TestRefusalOffersTheNarrowestWayFirst(t *testing.T) {
	c := newCluster(t, managedShop("enforce"), dbPolicy("db", "a", carrying("enforce")))
	_, err := c.client.Apply(t.Context(), modeOfShop("alert"))
	want := regexp.MustCompile(`allow the blocked calls.*kubectl bulkhead mode '?shop/SERVICE'? alert.*emergency switch`)
	if err == nil || !want.MatchString(err.Error()) {
		t.Errorf("got %v, want %s", err, want)
	}

	c.setFailure(func(r *http.Request) int {
		if manager := r.URL.Query().Get("fieldManager"); strings.HasSuffix(r.URL.Path, "/namespaces/shop") && strings.HasPrefix(manager, "kubectl") {
			t.Errorf("got the field manager %s, want one whose fields Flux keeps", manager)
		}
		return 0
	})
	c.apply(api.ApplyRequest{Mode: "alert", Services: []string{"shop/db"}})
	c.wantMode("shop/db", "alert", api.ModeFromAnnotation)
}
