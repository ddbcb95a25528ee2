package desired_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// admitting returns the request for a policy that admits shop/web to ports of shop/cart.
func admitting(name string, ports ...int) api.ApplyRequest {
	text := "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: " + name + ", namespace: shop}\n" +
		"spec:\n  podSelector: {matchLabels: {app: cart}}\n  policyTypes: [Ingress]\n  ingress:\n"
	for _, port := range ports {
		text += fmt.Sprintf("  - from: [{podSelector: {matchLabels: {app: web}}}]\n    ports: [{port: %d}]\n", port)
	}
	return api.ApplyRequest{Files: []api.File{{Name: name + ".yaml", Data: text}}}
}

func setting(service, mode string) api.ApplyRequest {
	return api.ApplyRequest{Mode: mode, Services: []string{service}}
}

func undoing(change uint64) api.ApplyRequest { return api.ApplyRequest{Do: api.DoUndo, Change: change} }

// summary returns the modes of cart and web, and the ports of each policy.
func summary(n *node.Node) string {
	s := n.Desired.Snapshot()
	text := fmt.Sprint(s.Modes.Of(identity.Service{Namespace: "shop", Name: "cart"}),
		s.Modes.Of(identity.Service{Namespace: "shop", Name: "web"}))
	for _, ref := range s.Policies.Refs() {
		text += " " + ref.Name
		for _, m := range regexp.MustCompile(`port: (\d+)`).FindAllStringSubmatch(s.Policies.ByRef[ref].Text, -1) {
			text += ":" + m[1]
		}
	}
	return text
}

func TestUndoOneChange(t *testing.T) {
	type requests = []api.ApplyRequest
	deleting := api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "a"}}}
	pending := admitting("b", 81)
	pending.ConfirmWithin = "1h"
	enforce, emergency := setting("shop/cart", "enforce"), setting("*", "learn")
	alert, lift := setting("shop/cart", "alert"), api.ApplyRequest{Do: api.DoLift}
	pendingAlert := alert
	pendingAlert.ConfirmWithin = "1h"

	for _, tt := range []struct {
		name     string
		requests requests
		want     string
		err      string // of the last request
	}{
		{"later policies stay", requests{admitting("a", 80), admitting("b", 81), undoing(1)}, "learn learn b:81", ""},
		{"later rules stay", requests{admitting("a", 80), admitting("a", 80, 81), admitting("a", 80, 81, 82), undoing(2)},
			"learn learn a:80:82", ""},
		{"later modes stay", requests{enforce, setting("shop/web", "enforce"), undoing(1)}, "learn enforce", ""},
		{"a deletion", requests{admitting("a", 80), deleting, undoing(0)}, "learn learn a:80", ""},
		{"walking back", requests{admitting("a", 80), admitting("a", 81), enforce, undoing(0), undoing(0)},
			"learn learn a:80", ""},
		{"the end of the walk", requests{enforce, undoing(0), undoing(0)}, "learn learn", "no change left"},
		{"twice", requests{enforce, undoing(1), enforce, undoing(1)}, "enforce learn", "undone already, by change 2"},
		{"an undo", requests{enforce, undoing(1), undoing(2)}, "enforce learn", ""},
		{"a restored change", requests{enforce, undoing(1), undoing(2), undoing(0)}, "learn learn", ""},
		{"an unknown number", requests{enforce, undoing(9)}, "enforce learn", "change 9 is not known"},
		{"only decisions", requests{enforce, {Decides: true}, undoing(0)}, "enforce learn", ""},
		{"a conflict of modes", requests{setting("shop/cart", "alert"), enforce, admitting("a", 80), undoing(1)},
			"enforce learn a:80", "later change 2 "},
		{"a conflict of policies", requests{admitting("a", 80), admitting("a", 81), deleting, enforce, undoing(2)},
			"enforce learn", "later change 3 "},
		{"an unconfirmed change", requests{enforce, pending, undoing(0), undoing(0)}, "learn learn", ""},
		{"beside an unconfirmed change", requests{enforce, pending, undoing(1)}, "enforce learn b:81", "waits for confirmation"},
		{"the switch", requests{enforce, emergency, undoing(0)}, "enforce learn", ""},
		{"under the switch", requests{enforce, setting("shop/cart", "default"), emergency, undoing(2)}, "learn learn", ""},
		{"made under the switch", requests{enforce, emergency, alert, undoing(3)}, "learn learn", ""},
		{"undone before the lift", requests{enforce, emergency, alert, undoing(3), lift}, "enforce learn", ""},
		{"undone after the lift", requests{enforce, emergency, alert, lift, undoing(3)}, "enforce learn", ""},
		{"undone under a later switch", requests{enforce, emergency, alert, lift, emergency, undoing(3)}, "learn learn", ""},
		{"and that lifted", requests{enforce, emergency, alert, lift, emergency, undoing(3), lift}, "enforce learn", ""},
		{"undone after its lift", requests{enforce, emergency, alert, lift, undoing(0), undoing(0)}, "learn learn", ""},
		{"and lifted again", requests{enforce, emergency, alert, lift, undoing(0), undoing(0), lift}, "enforce learn", ""},
		{"removed since", requests{enforce, emergency, alert, lift, setting("shop/cart", "default"), undoing(3)}, "learn learn", ""},
		{"declined under a repeated switch", requests{enforce, emergency, pendingAlert, emergency, undoing(3), lift}, "enforce learn", ""},
		{"after the switch", requests{enforce, setting("shop/web", "alert"), emergency, undoing(1), undoing(3)},
			"learn alert", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Now()
			n := nodetest.New(t, t.TempDir(), &now)
			var err error
			for i, r := range tt.requests {
				if err != nil {
					t.Fatalf("request %d: %v", i, err)
				}
				now = now.Add(time.Second)
				_, err = n.Query.Apply(t.Context(), r)
			}
			if (err == nil) != (tt.err == "") || !strings.Contains(fmt.Sprint(err), tt.err) {
				t.Errorf("got the error %v, want %q", err, tt.err)
			}
			if got := summary(n); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestUndoSkipsAutomaticChanges(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	if r, err := n.Query.Apply(t.Context(), admitting("a", 80)); err != nil || r.Undo != "bulkhead undo 1" {
		t.Fatalf("got %+v, %v; want the undo of change 1", r, err)
	}
	err := n.Desired.Update(t.Context(), desired.CauseMode, func(p *desired.Plan) error {
		p.Modes = p.Modes.With([]identity.Service{{Namespace: "shop", Name: "web"}}, policy.Enforce)
		return nil
	})
	if err == nil {
		_, err = n.Query.Apply(t.Context(), undoing(0))
	}
	if got, want := summary(n), "learn enforce"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
