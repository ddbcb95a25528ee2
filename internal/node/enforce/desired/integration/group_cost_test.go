package desired_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

func groupOf(name string, cidrs int) []api.File {
	var text strings.Builder
	fmt.Fprintf(&text, "apiVersion: bulkhead.dev/v1alpha1\nkind: AddressGroup\nmetadata: {name: %s}\nspec:\n  cidrs:\n", name)
	for i := range cidrs {
		fmt.Fprintf(&text, "  - 2001:db8:%x::/64\n", i)
	}
	return []api.File{{Name: "group.yaml", Data: text.String()}}
}

// TestGroupCost checks that previews state the cost of copies, and that a change is refused if a node cannot bear it.
func TestGroupCost(t *testing.T) {
	t.Parallel()
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	const pods = 128
	for i := range pods {
		name := fmt.Sprint("feed-", i)
		d.Index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Node: "other", Source: identity.SourceGossip,
			Service: identity.Service{Namespace: "shop", Name: "web"}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 77, 1, byte(i + 1)})}})
	}
	rule := func(action string, cidrs int, mode string) api.ApplyRequest {
		text := "{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: feed}, " +
			"spec: {namespaceSelector: {}, egress: [{action: " + action + ", to: [{addressGroup: a}]}]}}"
		files := append(groupOf("a", cidrs), api.File{Name: "policy.yaml", Data: text})
		return api.ApplyRequest{Files: files, Mode: mode, Services: []string{"shop/web"}}
	}
	const limit = state.MaxCopies / pods
	for _, step := range []struct {
		name    string
		request api.ApplyRequest
		warning string
		refused bool
	}{
		{"a shared Deny", rule("Deny", 2*limit, "enforce"), "", false},
		{"a small group", rule("Allow", state.LargeGroup-1, "enforce"), "", false},
		{"copies up to the limit", rule("Allow", limit, "enforce"), "about 512 MiB", false},
		{"beyond it", rule("Allow", limit+1, "enforce"), "will be refused", true},
		{"beyond it while learning", rule("Allow", 2*limit, "learn"), "about 1024 MiB", false},
		{"then enforced", api.ApplyRequest{Mode: "enforce", Services: []string{"shop/web"}}, "will be refused", true},
	} {
		p, err := d.Query.Preview(t.Context(), step.request)
		got := strings.Join(p.Warnings, "\n")
		if err != nil || !strings.Contains(got, step.warning) || step.warning == "" && strings.Contains(got, "copies") {
			t.Errorf("%s: warnings of the preview: %q, %v", step.name, got, err)
		}
		before := d.Desired.Snapshot().Generation
		_, err = d.Query.Apply(t.Context(), step.request)
		if unchanged := d.Desired.Snapshot().Generation == before; (err != nil) != step.refused || unchanged != step.refused {
			t.Errorf("%s: %v; unchanged: %v", step.name, err, unchanged)
		}
	}
}

func TestConflictAdvisesNoUndoThatExhausts(t *testing.T) {
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	const pods = 128
	for i := range pods {
		name := fmt.Sprint("feed-", i)
		d.Index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Node: "other", Source: identity.SourceGossip,
			Service: identity.Service{Namespace: "shop", Name: "web"}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 77, 1, byte(i + 1)})}})
	}
	apply := func(r api.ApplyRequest) uint64 {
		result, err := d.Query.Apply(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		return result.Change
	}
	apply(setting("shop/web", "alert"))
	enforcing := apply(setting("shop/web", "enforce"))
	later := apply(setting("shop/web", "learn"))
	wantAdvice := func(want string) {
		t.Helper()
		if _, err := d.Query.Apply(t.Context(), undoing(enforcing)); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %v, want the advice %q", err, want)
		}
	}
	wantAdvice(fmt.Sprint("to revert that one first: bulkhead undo ", later))

	const feed = "{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: feed}, " +
		"spec: {namespaceSelector: {}, egress: [{to: [{addressGroup: a}]}]}}"
	apply(api.ApplyRequest{Files: append(groupOf("a", state.MaxCopies/pods+1), api.File{Name: "policy.yaml", Data: feed})})
	wantAdvice("see: bulkhead policy history")
}
