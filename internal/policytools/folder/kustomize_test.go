package folder

import (
	"strings"
	"testing"
)

func TestKustomizationIsChecked(t *testing.T) {
	const db = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db, namespace: pay}\nspec: {podSelector: {}}\n"
	for kustomization, want := range map[string]string{
		"resources: [./db.yaml, 'https://example.com/a.yaml']": "",
		"patches: [{path: db.yaml}]":                           "",
		"resources: []":                                        "lacks db.yaml",
		"resources: [db.yaml, gone.yaml]":                      "lists gone.yaml",
		"{resources: [db.yaml], namespace: shop}":              "would move Policy pay/db into namespace shop",
	} {
		notes, err := Finish(folder(t, map[string]string{"kustomization.yaml": kustomization, "db.yaml": db}))
		if got := strings.Join(notes, "\n"); err != nil || !strings.Contains(got, want) || len(notes) != min(len(want), 1) {
			t.Errorf("%s: got %q, %v; want %q", kustomization, got, err, want)
		}
	}
}
