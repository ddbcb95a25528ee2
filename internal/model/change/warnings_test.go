package change

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestWarningsOfRequest(t *testing.T) {
	type request = api.ApplyRequest
	expiring := func(date string) []api.File {
		f := file("shop/pay", 80, "enforce")
		f.Data = strings.Replace(f.Data, "[{ports:", "[{expires: "+date+", ports:", 1)
		return []api.File{f}
	}
	known := Options{Services: func() (map[identity.Service]bool, []*identity.Remembered) {
		return map[identity.Service]bool{{Namespace: "shop", Name: "cart"}: true}, nil
	}}

	for name, tt := range map[string]struct {
		request request
		options Options
		want    string
	}{
		"an expired rule":          {request{Files: expiring("2025-01-01")}, Options{}, "rule ingress[0] expired"},
		"a rule that will expire":  {request{Files: expiring("2027-01-01")}, Options{}, ""},
		"a known service":          {request{Mode: "alert", Services: []string{"shop/cart"}}, known, ""},
		"a mistyped service":       {request{Mode: "alert", Services: []string{"shop/crat"}}, known, "service shop/crat: not known"},
		"a service with a policy":  {request{Files: active("shop/pay", 80), Mode: "alert", Services: []string{"shop/pay"}}, known, ""},
		"an overridden object":     {request{Files: active("shop/web", 90), Kubernetes: true}, Options{}, "is not active: /etc/web.yaml defines"},
		"an object becomes shadow": {request{Files: active("shop/db", 90), Kubernetes: true, Shadow: true}, Options{}, "ends its enforcement"},
		"a changed object":         {request{Files: active("shop/db", 90), Kubernetes: true}, Options{}, ""},
	} {
		p, err := plan(t, tt.request, tt.options)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := strings.Join(p.Result.Warnings, "\n"); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got the warnings %q, want %q", name, got, tt.want)
		}
	}
}

func TestEditsStartFromTheActiveVersion(t *testing.T) {
	cart := api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: "cart"}
	text := func(port int) string { return file("shop/cart", port, "enforce").Data }
	for _, tt := range []struct{ before, after, want string }{
		{text(80), text(90), "-cart (shadow), ~cart"},
		{text(80), "", "-cart, -cart (shadow)"},
		{text(70), text(90), "conflict"},
		{"", text(90), "conflict"},
	} {
		p, err := plan(t, api.ApplyRequest{Edits: []api.PolicyText{{PolicyName: cart, Before: tt.before, After: tt.after}}}, Options{})
		got := "conflict"
		if err == nil {
			got = effects(p)
		} else if !api.HasCode(err, api.Conflict) {
			t.Fatal(err)
		}
		if got != tt.want {
			t.Errorf("from %q to %q: got %q, want %q", tt.before, tt.after, got, tt.want)
		}
	}
}

func TestObjectEdits(t *testing.T) {
	for want, r := range map[string]api.ApplyRequest{
		"db before true removed false":   {Files: active("shop/db", 90), Kubernetes: true, Shadow: true},
		"db before true removed true":    {Files: active("shop/db", 80), Kubernetes: true, Do: api.DoDelete},
		"pay before false removed false": {Files: active("shop/pay", 80), Kubernetes: true},
		"shop/cart to alert":             {ModeLabels: []api.ModeLabel{{Namespace: "shop", Service: "cart", Mode: "alert"}}},
	} {
		p, err := plan(t, r, Options{Preview: true})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		policies, modes := p.ObjectEdits()
		for _, e := range policies {
			got += fmt.Sprintf("%s before %t removed %t", e.Name, e.Before != "", e.Removed)
		}
		for _, e := range modes {
			got += fmt.Sprintf("%s/%s to %s", e.Namespace, e.Service, e.Mode)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestConfirmWithin(t *testing.T) {
	for text, want := range map[string]string{"": "0s", "90s": "1m30s", "10ms": "refused", "25h": "refused", "soon": "refused"} {
		span, err := ConfirmWithin(&api.ApplyRequest{ConfirmWithin: text})
		got := span.String()
		if err != nil {
			got = "refused"
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
