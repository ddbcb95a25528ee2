package backend

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

func TestQuarantineIsAnAnnotation(t *testing.T) {
	c := newCluster(t)
	change := func(r api.QuarantineRequest) error {
		r.Services = []string{"shop/db"}
		_, err := c.client.Quarantine(t.Context(), r)
		return err
	}
	want := func(when string, count int) {
		t.Helper()
		if annotated := strings.Contains(c.dump(), kube.QuarantineAnnotation); annotated != (count > 0) {
			t.Errorf("%s: got the objects %s", when, c.dump())
		}
		wait.For(t, when, func() error {
			if got := c.node.Desired.Snapshot().Ordered.List(); len(got) != count || count > 0 && !got[0].InNamespace {
				return fmt.Errorf("the node has %+v, want %d from the Namespace", got, count)
			}
			return nil
		})
	}

	c.setFailure(func(r *http.Request) int {
		if r.Method == http.MethodPatch {
			return http.StatusForbidden
		}
		return 0
	})
	if err := change(api.QuarantineRequest{}); !api.HasCode(err, api.Denied) {
		t.Errorf("without the right to change modes: got %v, want a refusal", err)
	}
	want("after a refusal", 0)

	c.setFailure(func(r *http.Request) int {
		if manager := r.URL.Query().Get("fieldManager"); strings.HasPrefix(manager, "kubectl") {
			t.Errorf("got the field manager %s, want one whose fields Flux keeps", manager)
		}
		return 0
	})
	for _, step := range []struct {
		request api.QuarantineRequest
		count   int
	}{{api.QuarantineRequest{DryRun: true}, 0}, {api.QuarantineRequest{For: "1h"}, 1}, {api.QuarantineRequest{Lift: true}, 0}} {
		if err := change(step.request); err != nil {
			t.Fatal(err)
		}
		want(fmt.Sprintf("after %+v", step.request), step.count)
	}
}

func TestQuarantineWarnsOfReplacedNamespace(t *testing.T) {
	for options, warns := range map[string]bool{"Prune=false,Replace=true": true, "Prune=false": false} {
		c := newCluster(t, "{apiVersion: v1, kind: Namespace, metadata: {name: shop, annotations: "+
			"{argocd.argoproj.io/tracking-id: 'shop:/Namespace:shop', argocd.argoproj.io/sync-options: '"+options+"'}}}")
		for _, r := range []api.QuarantineRequest{{DryRun: true}, {}, {Lift: true}} {
			r.Services = []string{"shop/db"}
			got, err := c.client.Quarantine(t.Context(), r)
			warned := strings.Contains(strings.Join(got.Warnings, "\n"), "Argo CD replaces the Namespace shop")
			if want := warns && !r.Lift; err != nil || warned != want {
				t.Errorf("%s, %+v: got the warnings %q and error %v, want one: %t", options, r, got.Warnings, err, want)
			}
		}
	}
}

func TestQuarantineNamesTheClientsThatItCutsOff(t *testing.T) {
	c := newCluster(t)

	// The daemon applies the annotation before the plugin asks it for the result.
	var annotated atomic.Bool
	c.setFailure(func(r *http.Request) int {
		if annotated.Swap(r.Method == http.MethodPatch) {
			c.node.Kubernetes.CatchUp(r.Context())
		}
		return 0
	})
	got, err := c.client.Quarantine(t.Context(), api.QuarantineRequest{Services: []string{"shop/db"}})
	if want := []string{"shop/api", "shop/web"}; err != nil || !slices.Equal(got.Clients, want) {
		t.Errorf("got the clients %q and error %v, want %q", got.Clients, err, want)
	}

	c.node.Kubernetes.CatchUp(t.Context())
	again, err := c.client.Quarantine(t.Context(), api.QuarantineRequest{Services: []string{"shop/db"}})
	if err != nil || !slices.Equal(again.Clients, got.Clients) {
		t.Errorf("repeated: got the clients %q and error %v, want %q", again.Clients, err, got.Clients)
	}
}

func TestLiftFindsTheOrderOfItsNamespace(t *testing.T) {
	c := newCluster(t)

	// The daemon sees the annotation disappear before the plugin asks it for the result.
	var patches atomic.Int32
	c.setFailure(func(r *http.Request) int {
		if r.Method == http.MethodPatch && patches.Add(1) == 3 {
			c.node.Kubernetes.CatchUp(r.Context())
		}
		return 0
	})
	db := []string{"shop/db"}
	for i, step := range []struct {
		lift bool
		want []string
	}{{false, nil}, {true, nil}, {true, db}} {
		got, err := c.client.Quarantine(t.Context(), api.QuarantineRequest{Services: db, Lift: step.lift})
		if err != nil || !slices.Equal(got.NotFound, step.want) {
			t.Errorf("step %d: found nothing for %q, with the error %v; want %q", i, got.NotFound, err, step.want)
		}
	}
}
