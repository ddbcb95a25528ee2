package live

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestSourceOfAController(t *testing.T) {
	const marks = `"annotations": {"argocd.argoproj.io/tracking-id": "shop:networking.k8s.io/NetworkPolicy:shop/db"},
		"labels": {"kustomize.toolkit.fluxcd.io/name": "apps", "kustomize.toolkit.fluxcd.io/namespace": "flux-system"}`
	for manager, want := range map[string]string{
		"argocd-controller":    "Application shop (Argo CD)",
		"kustomize-controller": "Kustomization flux-system/apps (Flux)",
		"helm-controller":      "",
		"kubectl-edit":         "", // a user has edited the controller's object
	} {
		var metadata objectFields
		text := fmt.Sprintf(`{%s, "managedFields": [{"manager": %q, "time": "2026-01-31T03:00:00Z"}]}`, marks, manager)
		if err := json.Unmarshal([]byte(text), &metadata); err != nil {
			t.Fatal(err)
		}
		var o Object
		if o.readManager(metadata); o.Manager != manager || o.Source != want {
			t.Errorf("%s: got the manager %q and the source %q, want %q", manager, o.Manager, o.Source, want)
		}
	}
}

func TestRemovalHasNoManager(t *testing.T) {
	writes := lastWrites{}
	for _, tt := range []struct{ name, second, fields, want string }{
		{"a creation", "00", `{"f:a":{},"f:b":{},"f:c":{}}`, "helm"},
		{"a new value in the same second", "00", `{"f:a":{},"f:b":{},"f:c":{}}`, "helm"},
		{"a removal by another tool", "00", `{"f:a":{},"f:b":{}}`, ""},
		{"a removal by an apply", "02", `{"f:a":{}}`, "helm"},
	} {
		entries := fmt.Sprintf(`[{"manager": "helm", "time": "2026-01-31T03:00:%sZ", "fieldsV1": %s}]`, tt.second, tt.fields)
		var o Object
		o.readManager(objectFields{"managedFields": []byte(entries)})
		if writes.note(&o); o.Manager != tt.want {
			t.Errorf("%s: got the manager %q, want %q", tt.name, o.Manager, tt.want)
		}
	}
}
