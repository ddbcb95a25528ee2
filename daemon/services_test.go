package daemon

import (
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// TestLabelledServices: a state in which one label named services. web, api, db and a job of one chart were
// shop/shop, in mode enforce; a cart and its canary were shop/cart, in alert. Each has now what was learned
// of its own workloads, and its mode.
func TestLabelledServices(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.must(os.MkdirAll(filepath.Join(n.dir, "state"), 0o700))
	packed, err := os.Open("testdata/labelled-services.db.gz")
	n.must(err)
	defer packed.Close()
	r, err := gzip.NewReader(packed)
	n.must(err)
	state, err := io.ReadAll(r)
	n.must(err)
	n.must(os.WriteFile(filepath.Join(n.dir, "state", "state.db"), state, 0o600))

	s, err := store.Open(filepath.Join(n.dir, "state"))
	n.must(err)
	files, err := s.Files(store.FolderInventory)
	n.must(errors.Join(err, s.Close()))
	for path, text := range files {
		n.must(os.WriteFile(filepath.Join(n.dir, "inventory", filepath.Base(path)), text, 0o600))
	}
	for _, start := range []string{"first start", "second start"} {
		d := n.start()
		g, err := d.client.Graph(ctx)
		n.must(err)
		var edges []string
		modes := map[string]string{}
		for _, e := range g.Edges {
			edges = append(edges, e.Client+" → "+e.Server)
		}
		for _, node := range g.Nodes {
			modes[node.Name] = node.Mode
		}
		want := []string{"shop/cart-canary → shop/shop-db", "shop/report → shop/shop-db", "shop/shop-api → shop/shop-db", "shop/shop-web → shop/cart", "shop/shop-web → shop/shop-api"}
		if diff := cmp.Diff(want, edges); diff != "" {
			t.Errorf("%s: edges (-want +got):\n%s", start, diff)
		}
		if diff := cmp.Diff(map[string]string{"shop/cart": "alert", "shop/cart-canary": "alert", "shop/report": "enforce",
			"shop/shop-api": "enforce", "shop/shop-db": "enforce", "shop/shop-web": "enforce"}, modes); diff != "" {
			t.Errorf("%s: modes (-want +got):\n%s", start, diff)
		}
		d.stop()
		s, err := store.Open(filepath.Join(n.dir, "state"))
		n.must(err)
		_, known, err := s.Learned()
		n.must(errors.Join(err, s.Close()))
		has := map[string]bool{}
		for _, k := range known {
			has[k.Client.String()+" → "+k.Server.String()] = k.ByClient && k.ByServer
		}
		for _, e := range want {
			if !has[e] {
				t.Errorf("%s: the baseline lacks %s: %v", start, e, slices.Sorted(maps.Keys(has)))
			}
		}
	}
}

// TestAnyNameOfService: a service may be called as any label's value; what is stored of it is read again.
func TestAnyNameOfService(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	start := func() *process { return n.start("labelOrder: [name]") }
	d := start()
	values := []string{"ubi8/nginx-118", "a b: c", `"quoted" #1`, "/", strings.Repeat("x", 600), "line\nbreak"}
	for i, value := range values {
		p := n.pod("web-" + string(rune('1'+i)))
		req := p.request("ADD")
		req.Labels = map[string]string{"name": value, "app": "web"}
		d.cni(req)
	}
	d.apply("enforce", api.File{Name: "web.yaml", Data: strings.ReplaceAll(fixture.CartOnly, "app: cart", "app: web")})
	rows := func() map[string]string {
		list, err := d.client.Modes(ctx)
		n.must(err)
		out := map[string]string{}
		for _, m := range list {
			if m.Service != desired.AllServices {
				out[m.Service] = m.Mode
			}
		}
		return out
	}
	services := rows()
	if len(services) != len(values) {
		t.Fatalf("%d services of %d values: %v", len(services), len(values), services)
	}
	for s, mode := range services {
		if mode != "enforce" {
			t.Errorf("%q is in mode %s", s, mode)
		}
	}
	d.stop()
	d = start()
	if diff := cmp.Diff(services, rows()); diff != "" {
		t.Errorf("after a restart (-before +after):\n%s", diff)
	}
	for s := range services {
		d.mode(s, "alert")
	}
	if _, err := d.client.Apply(ctx, api.ApplyRequest{Do: api.DoRollback}); err != nil {
		t.Error(err)
	}
}

// TestModeOfApplication: a service without its own mode has that of its application.
func TestModeOfApplication(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	for _, name := range []string{"reviews-v1", "reviews-v2"} {
		p := n.pod(name)
		req := p.request("ADD")
		req.Args["K8S_POD_NAME"] = name + "-7d9f8c6b5-x2k9p"
		req.Labels = map[string]string{"app": "reviews", "version": name[8:], "pod-template-hash": "7d9f8c6b5"}
		d.cni(req)
	}
	want := func(when string, want map[string]string) {
		t.Helper()
		list, err := d.client.Workloads(ctx)
		n.must(err)
		got := map[string]string{}
		for _, w := range list {
			got[w.Service] = w.Mode
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}
	d.mode("shop/reviews", "enforce")
	want("the application's", map[string]string{"shop/reviews-v1": "enforce", "shop/reviews-v2": "enforce"})
	d.mode("shop/reviews-v2", "alert")
	d.mode("shop/reviews", "learn")
	want("one has its own", map[string]string{"shop/reviews-v1": "learn", "shop/reviews-v2": "alert"})
}
