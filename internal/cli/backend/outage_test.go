package backend

import (
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

func modeOfShop(mode string) api.ApplyRequest {
	return api.ApplyRequest{ModeLabels: []api.ModeLabel{{Namespace: "shop", Mode: mode}}}
}

// managedShop returns the Namespace as Flux applies it. An empty mode is not in its manifest.
func managedShop(mode string) string {
	const head = "{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {kustomize.toolkit.fluxcd.io/name: store"
	if mode == "" {
		return head + "}}}"
	}
	return head + ", bulkhead.dev/mode: " + mode + "}, managedFields: [{manager: kustomize-controller, operation: Apply, " +
		"fieldsV1: {'f:metadata': {'f:labels': {'f:bulkhead.dev/mode': {}}}}}]}}"
}

func TestOutageEndsInManagedNamespace(t *testing.T) {
	for _, declared := range []string{"", "learn", "alert"} {
		t.Run("label="+declared, func(t *testing.T) {
			c := newCluster(t, managedShop(declared), dbPolicy("db", "a", carrying("enforce")))
			c.setFailure(func(r *http.Request) int {
				manager := r.URL.Query().Get("fieldManager")
				if strings.HasSuffix(r.URL.Path, "/namespaces/shop") && strings.HasPrefix(manager, "kubectl") {
					t.Errorf("got the field manager %s, want one whose fields Flux keeps", manager)
				}
				return 0
			})
			before := c.dump()

			c.apply(modeOfShop("alert"))
			c.wantMode("shop/db", "alert", api.ModeFromLimit)
			if _, err := c.client.Apply(t.Context(), modeOfShop("enforce")); !api.HasCode(err, api.Conflict) {
				t.Errorf("got %v, want a refusal to enforce outside of Git", err)
			}

			c.apply(modeOfShop(""))
			c.wantMode("shop/db", "enforce", api.ModeFromPolicy)
			if after := c.dump(); after != before {
				t.Errorf("got the objects\n%s\nwant\n%s", after, before)
			}
		})
	}
}

func TestLabelThatOutlastsItsLimitCanBeRemoved(t *testing.T) {
	c := newCluster(t, strings.Replace(managedShop("learn"), "kustomize-controller", permanentManager, 1))
	c.apply(modeOfShop(""))
	c.wantMode("shop/db", "alert", api.ModeFromConfig)
}

func TestDeclaredEnforceNamesTheEmergencySwitch(t *testing.T) {
	c := newCluster(t, managedShop("enforce"), dbPolicy("db", "a", carrying("enforce")))
	_, err := c.client.Apply(t.Context(), modeOfShop("alert"))
	if want := "kubectl bulkhead mode --all learn"; err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestLowerModeOfNamespaceRemovesStricterOnes(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "a", ""))
	c.apply(api.ApplyRequest{Mode: "enforce", Services: []string{"shop/db"}})
	c.apply(api.ApplyRequest{Mode: "learn", Services: []string{"shop/web"}})
	if _, err := c.node.Query.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Services: []string{"shop/api"}}); err != nil {
		t.Fatal(err)
	}
	before := c.dump()

	c.apply(modeOfShop("alert"))
	c.wantMode("shop/db", "alert", api.ModeFromLabel)
	c.wantMode("shop/api", "alert", api.ModeFromLabel)
	c.wantMode("shop/web", "learn", api.ModeFromAnnotation)

	c.apply(undoing(0))
	c.wantObjects(before)
	c.wantMode("shop/db", "enforce", api.ModeFromAnnotation)
	c.wantMode("shop/api", "enforce", api.ModeFromService)
}

func TestLowerModeOfNamespaceKeepsManagedAnnotation(t *testing.T) {
	c := newCluster(t, "{apiVersion: v1, kind: Namespace, metadata: {name: shop, "+
		"annotations: {mode.bulkhead.dev/db: enforce, mode.bulkhead.dev/api: enforce}, managedFields: [{manager: kustomize-controller, "+
		"operation: Apply, fieldsV1: {'f:metadata': {'f:annotations': {'f:mode.bulkhead.dev/db': {}}}}}]}}")
	got := c.apply(modeOfShop("alert")).Warnings
	if want := "shop/db keeps the mode enforce, because Flux"; len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("got the warnings %q, want one with %q", got, want)
	}
	c.wantMode("shop/db", "enforce", api.ModeFromAnnotation)
	c.wantMode("shop/api", "alert", api.ModeFromLabel)
}

func TestModeUnderEmergencySwitchNamesIt(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "a", ""))
	c.apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
	for _, label := range []string{"new", "unchanged"} {
		if got := c.apply(modeOfShop("enforce")); !slices.Equal(got.Warnings, []string{state.SwitchOverride}) || !got.Emergency {
			t.Errorf("%s label: got %+v, want an emergency with the warning %q", label, got, state.SwitchOverride)
		}
	}
	got, err := c.client.SetMode(t.Context(), api.ServiceMode{Service: "shop/db", Mode: "alert"})
	if err != nil || got.Mode != "learn" || !slices.Contains(got.Warnings, state.SwitchOverride) {
		t.Errorf("annotation: got mode %s with the warnings %q and error %v, want learn with %q", got.Mode, got.Warnings, err, state.SwitchOverride)
	}

	c.apply(api.ApplyRequest{Do: api.DoLift})
	c.wantMode("shop/db", "alert", api.ModeFromAnnotation)
	if got := c.apply(modeOfShop("enforce")).Warnings; len(got) > 0 {
		t.Errorf("after the lift: got the warnings %q, want none", got)
	}
}

func TestForbiddenModeNamesOwnPolicies(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "a", carrying("enforce")), dbPolicy("other", "b", ""))
	c.setFailure(func(r *http.Request) int {
		if r.Method == http.MethodPatch {
			return http.StatusForbidden
		}
		return 0
	})
	const want = "kubectl -n shop annotate --overwrite --field-manager=bulkhead bhp/db bulkhead.dev/workload-mode=alert"
	for _, r := range []api.ApplyRequest{modeOfShop("alert"), {Mode: "alert", Services: []string{"shop/db"}}} {
		_, err := c.client.Apply(t.Context(), r)
		var refusal *api.Error
		if !errors.As(err, &refusal) || refusal.Code != api.Denied || !strings.HasSuffix(err.Error(), want) {
			t.Fatalf("got %v, want a denial with %q", err, want)
		}
		advised := &[]advice.Advice{{Command: want, Purpose: advice.Open, Services: []string{"shop/db"}}}
		if !reflect.DeepEqual(refusal.Advice, advised) {
			t.Errorf("got the advice %#v, want %#v", refusal.Advice, advised)
		}
	}
}

func TestForbiddenModeAdvisesNoEditThatFluxReverts(t *testing.T) {
	const appliedByFlux = ", managedFields: [{manager: kustomize-controller, operation: Apply, " +
		"fieldsV1: {'f:metadata': {'f:annotations': {'f:bulkhead.dev/workload-mode': {}}}}}]"
	c := newCluster(t, dbPolicy("live", "a", carrying("enforce")), dbPolicy("git", "b", carrying("enforce")+appliedByFlux))
	c.setFailure(func(r *http.Request) int {
		if r.Method == http.MethodPatch {
			return http.StatusForbidden
		}
		return 0
	})
	_, err := c.client.Apply(t.Context(), modeOfShop("alert"))
	for _, want := range []string{"reverted for bhp/git by Flux", "kubectl bulkhead alerts -n shop", "=bulkhead bhp/live bulkhead.dev/"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
