package backend

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func modeOf(service, mode string) api.ApplyRequest {
	return api.ApplyRequest{Mode: mode, Services: []string{service}}
}

// ownModes returns the modes that db, api and web have from an annotation or a command, with "-" for none.
func (c *cluster) ownModes() string {
	c.t.Helper()
	rows, err := c.client.Modes(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	out := []string{"-", "-", "-"}
	for _, m := range rows {
		i := slices.Index([]string{"shop/db", "shop/api", "shop/web"}, m.Service)
		if i >= 0 && (m.Source == api.ModeFromAnnotation || m.Source == api.ModeFromService) {
			out[i] = m.Mode
		}
	}
	return strings.Join(out, " ")
}

func TestNamespaceRestoresReplacedModes(t *testing.T) {
	const shop = "{apiVersion: v1, kind: Namespace, metadata: {name: shop, " +
		"annotations: {mode.bulkhead.dev/db: enforce, mode.bulkhead.dev/api: enforce, mode.bulkhead.dev/web: alert}}}"
	const original = "enforce enforce alert"
	type step struct {
		request api.ApplyRequest
		want    string // see ownModes
	}
	alert := step{modeOfShop("alert"), "- - alert"}
	learn := step{modeOfShop("learn"), "- - -"}
	end := step{modeOfShop(""), original}
	rollback := api.ApplyRequest{Do: api.DoRollback}

	for name, steps := range map[string][]step{
		"alert":             {alert, end},
		"learn":             {learn, end},
		"repeated":          {alert, alert, learn, alert, end, learn, end},
		"ended by enforce":  {learn, {modeOfShop("enforce"), original}},
		"later mode":        {alert, {modeOf("shop/db", "learn"), "learn - alert"}, {modeOfShop(""), "learn enforce alert"}},
		"later default":     {alert, {modeOf("shop/db", "default"), "- - alert"}, {modeOfShop(""), "- enforce alert"}},
		"later is replaced": {learn, {modeOf("shop/db", "alert"), "alert - -"}, learn, {modeOfShop(""), "alert enforce alert"}},
		"later is undone":   {alert, {modeOf("shop/db", "default"), "- - alert"}, {undoing(0), "- - alert"}, end},
		"later for all":     {alert, {modeOf("*", "alert"), "- - -"}, {modeOfShop(""), "- - -"}},
		"undo of the start": {alert, {undoing(0), original}, end},
		"undo of the end":   {alert, end, {undoing(0), "- - alert"}, end},
		"rollback of start": {alert, {rollback, original}, end},
		"rollback of end":   {alert, end, {rollback, "- - alert"}, end},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, shop)
			for i, s := range steps {
				c.apply(s.request)
				if got := c.ownModes(); got != s.want {
					t.Fatalf("step %d: got the modes %q, want %q", i, got, s.want)
				}
			}
			if got := c.dump(); strings.Contains(got, replacedPrefix) {
				t.Errorf("got the objects\n%s\nwant no replaced mode", got)
			}
		})
	}
}

func TestReplacedModesNeedNoJournal(t *testing.T) {
	c := newCluster(t)
	c.apply(modeOf("shop/db", "enforce"))
	c.apply(modeOf("shop/api", "learn"))
	for _, service := range []string{"shop/api", "shop/web"} {
		if _, err := c.node.Query.Apply(t.Context(), modeOf(service, "enforce")); err != nil {
			t.Fatal(err)
		}
	}
	c.setFailure(func(r *http.Request) int {
		if strings.Contains(r.URL.Path, "/configmaps") {
			return http.StatusForbidden
		}
		return 0
	})

	c.apply(modeOfShop("alert"))
	if got, want := c.ownModes(), "- - -"; got != want {
		t.Errorf("during the outage: got the modes %q, want %q", got, want)
	}
	c.apply(modeOfShop(""))
	if got, want := c.ownModes(), "enforce enforce enforce"; got != want {
		t.Errorf("afterwards: got the modes %q, want %q", got, want)
	}
}

func TestReplacedModesAfterEditsOfOtherTools(t *testing.T) {
	c := newCluster(t, "{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {bulkhead.dev/mode: alert}, annotations: {"+
		"replaced.mode.bulkhead.dev/db: enforce, mode.bulkhead.dev/db: learn, "+
		"replaced.mode.bulkhead.dev/api: enforce, replaced.mode.bulkhead.dev/web: enforse}}}")
	warnings := c.apply(modeOfShop("")).Warnings
	if got, want := c.ownModes(), "learn enforce -"; got != want {
		t.Errorf("got the modes %q, want %q", got, want)
	}
	if len(warnings) != 2 || !strings.HasPrefix(warnings[0], "shop/db does not get back the mode enforce") ||
		!strings.Contains(warnings[1], "annotation replaced.mode.bulkhead.dev/web") {
		t.Errorf("got the warnings %q, want one for db and one for web", warnings)
	}
}

func TestReplacedModesReturnUnderManagedLabel(t *testing.T) {
	c := newCluster(t, managedShop("alert"))
	c.setFailure(func(r *http.Request) int {
		if r.Method == http.MethodPatch && r.URL.Query().Get("fieldManager") != permanentManager {
			t.Errorf("got the request %s, want a field manager whose fields Flux keeps", r.URL)
		}
		return 0
	})
	c.apply(modeOf("shop/db", "enforce"))
	before := c.dump()

	c.apply(modeOfShop("alert"))
	c.wantMode("shop/db", "alert", api.ModeFromLabel)
	c.apply(modeOfShop(""))
	c.wantObjects(before)
}

func TestUnconfirmedModeRestoresReplacedModes(t *testing.T) {
	c := newCluster(t)
	c.apply(modeOf("shop/db", "enforce"))
	for _, mode := range []string{"alert", ""} {
		before := c.dump()
		r := modeOfShop(mode)
		r.ConfirmWithin = "1h"
		c.apply(r)
		if err := c.backend.Close(); err != nil {
			t.Fatal(err)
		}
		c.wantObjects(before)

		c.node.Kubernetes.CatchUp(t.Context())
		c.apply(modeOfShop(mode))
	}
}

func TestLowerModeNamesReplacedLabel(t *testing.T) {
	c := newCluster(t)
	c.apply(modeOfShop("enforce"))
	got := c.apply(modeOfShop("alert")).Warnings
	if want := "kubectl bulkhead mode enforce -n shop"; len(got) != 1 || !strings.HasSuffix(got[0], want) {
		t.Errorf("got the warnings %q, want one with %q", got, want)
	}
}
