package desired_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestApplyAmong: policies are applied out of files that hold other objects, too; of none nothing is made.
func TestApplyAmong(t *testing.T) {
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	const others = "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n---\napiVersion: kyverno.io/v1\nkind: Policy\nmetadata: {name: x}\n"
	apply := func(text string) (api.ApplyResult, error) {
		return d.Query.Apply(t.Context(), api.ApplyRequest{Prune: true, Files: []api.File{{Name: "in.yaml", Data: text}}})
	}
	r, err := apply(others + "---\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: a, namespace: shop}\nspec: {podSelector: {}}\n")
	if err != nil || len(r.Created) != 1 || r.Created[0] != "NetworkPolicy shop/a" {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := apply(others); !api.HasCode(err, api.BadRequest) || !strings.Contains(err.Error(), "in.yaml: no policy in it; nothing was changed") {
		t.Errorf("without a policy: %v", err)
	}
	if n := len(d.Desired.Snapshot().Policies.ByRef); n != 1 {
		t.Errorf("%d policies are held, want the one of before", n)
	}
}

// TestSelectionsOfNothing verifies that a request that selects nothing changes nothing and returns the reason.
func TestSelectionsOfNothing(t *testing.T) {
	t.Parallel()
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	file := []api.File{fixture.Allowing("cart", "web")}
	if _, err := d.Query.Apply(t.Context(), api.ApplyRequest{Files: file}); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		r    api.ApplyRequest
		want string
	}{
		{api.ApplyRequest{Mode: "enforce"}, "mode enforce of no service"},
		{api.ApplyRequest{Mode: "enforce", Services: []string{}, Files: file}, "mode enforce of no service"},
		{api.ApplyRequest{Mode: "enforce", Services: []string{""}}, `service "": want namespace/name`},
		{api.ApplyRequest{Do: api.DoDelete}, "requires at least one policy"},
	} {
		if _, err := d.Query.Apply(t.Context(), row.r); !api.HasCode(err, api.BadRequest) || !strings.Contains(err.Error(), row.want) {
			t.Errorf("%+v: %v, want %q", row.r, err, row.want)
		}
	}
	if _, err := d.Desired.Confirm(t.Context(), api.ConfirmRequest{}); !api.HasCode(err, api.Conflict) || !strings.Contains(err.Error(), "where it was applied") {
		t.Errorf("confirmed on another node: %v", err)
	}
	if n := d.Desired.Snapshot().Generation; n != 1 {
		t.Errorf("generation %d, want 1", n)
	}
}

// TestPreviewWarns verifies that a preview has all the warnings of the change itself.
func TestPreviewWarns(t *testing.T) {
	t.Parallel()
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	f := fixture.Allowing("typo", "web")
	f.Data = strings.Replace(f.Data, "app: cart", "app: crat", 1)
	r := api.ApplyRequest{Files: []api.File{f}, Mode: "enforce"}
	p, err := d.Query.Preview(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	does, err := d.Query.Apply(t.Context(), r)
	if err != nil || len(does.Warnings) == 0 {
		t.Fatalf("%+v, %v", does, err)
	}
	for _, w := range does.Warnings {
		if !slices.Contains(p.Warnings, w) {
			t.Errorf("the preview does not tell: %s\nbut %q", w, p.Warnings)
		}
	}
}
