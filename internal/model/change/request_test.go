package change

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// file returns the policy of a service, such as "shop/cart", that opens one port.
func file(service string, port int, mode string) api.File {
	namespace, name, _ := strings.Cut(service, "/")
	return api.File{Name: name + ".yaml", Data: fmt.Sprintf(`apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: %s, namespace: %s}
spec: {mode: %s, podSelector: {matchLabels: {app: %[1]s}}, ingress: [{ports: [{port: %[4]d}]}]}
`, name, namespace, mode, port)}
}

func active(service string, port int) []api.File { return []api.File{file(service, port, "enforce")} }

// shop returns a state with policies from every source, and a shadow of shop/cart.
func shop(t *testing.T) *state.State {
	t.Helper()
	index := identity.NewIndex("node")
	for _, name := range []string{"cart", "web", "db"} {
		service := identity.Service{Namespace: "shop", Name: name}
		index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Service: service, Labels: identity.Labels{"app": name}})
	}
	byRef := map[state.PolicyRef]state.Policy{}
	for f, source := range map[api.File]string{
		file("shop/cart", 80, "enforce"): state.SourceAPI,
		file("shop/cart", 81, "shadow"):  state.SourceAPI,
		file("bank/till", 80, "enforce"): state.SourceAPI,
		file("shop/web", 80, "enforce"):  "/etc/web.yaml",
		file("shop/db", 80, "enforce"):   state.SourceKubernetes,
	} {
		list, err := policy.Parse(f.Name, []byte(f.Data))
		if err != nil {
			t.Fatal(err)
		}
		byRef[state.PolicyRefOf(&list[0])] = state.Policy{Policy: list[0], From: source}
	}
	policies, err := state.NewPolicies(byRef, now)
	if err != nil {
		t.Fatal(err)
	}
	return &state.State{Policies: policies, Modes: state.NewModes(state.Config{Default: policy.Learn}, index), View: index.View()}
}

func plan(t *testing.T, r api.ApplyRequest, o Options) (*Plan, error) {
	t.Helper()
	p := New(shop(t), now)
	if err := p.Request(&r, o); err != nil {
		return nil, err
	}
	return &p, p.Finish()
}

// effects lists created (+), changed (~) and removed (-) policies, and the changes of modes.
func effects(p *Plan) string {
	var out []string
	for _, x := range p.Diff {
		sign := "~"
		if x.Before == nil {
			sign = "+"
		} else if x.After == nil {
			sign = "-"
		}
		name := x.Name
		if x.Shadow {
			name += " (shadow)"
		}
		out = append(out, sign+name)
	}
	slices.Sort(out)
	return strings.Join(append(out, p.Result.Modes...), ", ")
}

func TestRequest(t *testing.T) {
	type request = api.ApplyRequest
	cart := []api.PolicyName{{Name: "cart"}}
	shadow := []api.File{file("shop/cart", 82, "shadow")}
	for name, tt := range map[string]struct {
		request request
		options Options
		want    string
	}{
		"create":                       {request{Files: active("shop/pay", 80)}, Options{}, "+pay"},
		"the same text":                {request{Files: active("shop/cart", 80)}, Options{}, ""},
		"a new text ends the shadow":   {request{Files: active("shop/cart", 90)}, Options{}, "-cart (shadow), ~cart"},
		"a shadow leaves its policy":   {request{Files: active("shop/cart", 90), Shadow: true}, Options{}, "~cart (shadow)"},
		"prune spares other sources":   {request{Files: active("shop/pay", 80), Prune: true}, Options{}, "+pay, -cart, -cart (shadow), -till"},
		"prune in a namespace":         {request{Files: active("bank/pay", 80), Prune: true}, Options{Prune: InNamespace("bank")}, "+pay, -till"},
		"prune like the files":         {request{Files: active("bank/pay", 80), Prune: true}, Options{Prune: LikeGiven}, "+pay, -till"},
		"prune spares a shadowed one":  {request{Files: shadow, Prune: true}, Options{}, "-till, ~cart (shadow)"},
		"delete takes the shadow":      {request{Do: api.DoDelete, Names: cart}, Options{}, "-cart, -cart (shadow)"},
		"delete only the shadow":       {request{Do: api.DoDelete, Names: cart, Shadow: true}, Options{}, "-cart (shadow)"},
		"promote":                      {request{Do: api.DoPromote, Names: cart}, Options{}, "-cart (shadow), ~cart"},
		"an object in a preview":       {request{Files: active("shop/db", 90)}, Options{Preview: true}, "~db"},
		"an overridden object":         {request{Files: active("shop/web", 90), Kubernetes: true}, Options{}, ""},
		"a shadow beside an object":    {request{Files: active("shop/db", 90), Kubernetes: true, Shadow: true}, Options{NamedShadows: true}, "+db.shadow (shadow)"},
		"mode of selected services":    {request{Files: active("shop/cart", 80), Mode: "enforce"}, Options{}, "shop/cart: learn → enforce"},
		"mode of a mistyped selector":  {request{Files: active("shop/crat", 80), Mode: "enforce"}, Options{}, "+crat"},
		"mode of a named service":      {request{Mode: "alert", Services: []string{"shop/db"}}, Options{}, "shop/db: learn → alert"},
		"mode of all services":         {request{Mode: "alert", Services: []string{"*"}}, Options{}, "all other services: learn → alert"},
		"mode by label of a namespace": {request{ModeLabels: []api.ModeLabel{{Namespace: "shop", Mode: "alert"}}}, Options{}, "namespace shop: learn → alert"},
	} {
		p, err := plan(t, tt.request, tt.options)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := effects(p); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

func TestInvalidRequest(t *testing.T) {
	for want, r := range map[string]api.ApplyRequest{
		"is managed by /etc/web.yaml; change that file":  {Files: active("shop/web", 90)},
		"is managed by the Kubernetes API; change it":    {Files: active("shop/db", 90)},
		"kubectl delete policies.bulkhead.dev db -n":     {Do: api.DoDelete, Files: active("shop/db", 80)},
		"not active; nothing was changed":                {Do: api.DoDelete, Files: active("shop/pay", 80)},
		"no shadow of it":                                {Do: api.DoPromote, Names: []api.PolicyName{{Name: "till"}}},
		"is already defined at":                          {Files: slices.Concat(active("shop/pay", 80), active("shop/pay", 81))},
		"70000":                                          {Files: active("shop/pay", 70000)},
		"needs the names of services":                    {Files: active("shop/pay", 80), Mode: api.ModeDefault},
		"mode enforce of no service":                     {Mode: "enforce"},
		"valid only in a preview":                        {Kubernetes: true},
		"prune, mode and services are valid only with a": {Do: api.DoDelete, Prune: true},
	} {
		err := Check(&r, false)
		if err == nil {
			_, err = plan(t, r, Options{})
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestInvalidLabelKeepsMode(t *testing.T) {
	p := New(shop(t), now)
	if err := p.SetLabels("shop", map[string]string{"": "enforce"}, &Options{}); err != nil {
		t.Fatal(err)
	}
	err := p.SetLabels("shop", map[string]string{"": "enfroce"}, &Options{})
	if mode := p.Modes.Of(identity.Service{Namespace: "shop", Name: "cart"}); err == nil || mode != policy.Enforce {
		t.Errorf("mode %s and error %v after a mistyped label", mode, err)
	}
}

func TestTokenCoversTextModesAndEffects(t *testing.T) {
	token := func(port int, mode string, effects ...string) string {
		p, err := plan(t, api.ApplyRequest{Files: active("shop/cart", port), Mode: mode}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return p.Token(effects)
	}
	shown := token(90, "alert")
	if err := CheckToken(shown, token(90, "alert")); err != nil {
		t.Error(err)
	}
	for name, other := range map[string]string{"text": token(91, "alert"), "mode": token(90, "enforce"), "effect": token(90, "alert", "x")} {
		if !api.HasCode(CheckToken(shown, other), api.Conflict) {
			t.Errorf("the token is valid with another %s", name)
		}
	}
}

// A daemon may receive the label of one command between the preview and the write of the next.
func TestTokenCoversOnlyLabelsWithAnEffect(t *testing.T) {
	token := func(before map[string]policy.Mode, after string) string {
		s := shop(t)
		s.Modes = s.Modes.WithLabels("shop", before)
		p := New(s, now)
		if err := errors.Join(p.SetLabels("shop", map[string]string{"": after}, &Options{}), p.Finish()); err != nil {
			t.Fatal(err)
		}
		return p.Token(nil)
	}
	for mode, wantValid := range map[policy.Mode]bool{policy.Learn: true, policy.Enforce: false} { // the default is learn
		err := CheckToken(token(nil, mode.String()), token(map[string]policy.Mode{"": mode}, mode.String()))
		if (err == nil) != wantValid {
			t.Errorf("after the label %s arrived: got %v, want a valid token: %t", mode, err, wantValid)
		}
	}
}
