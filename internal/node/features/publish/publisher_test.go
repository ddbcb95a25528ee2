package publish_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// expectWrites runs a round and checks which objects of namespace shop it creates, changes or deletes.
func (c *cluster) expectWrites(want ...string) {
	c.t.Helper()
	before := c.objects("shop")
	c.publish()
	after, all := c.objects("shop"), maps.Clone(before)
	maps.Copy(all, after)
	maps.DeleteFunc(all, func(name, _ string) bool { return before[name] == after[name] })
	if got := slices.Sorted(maps.Keys(all)); !slices.Equal(got, want) {
		c.t.Errorf("written objects: %q, want %q", got, want)
	}
}

func TestWritesFollowChanges(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.expectWrites("api-blue", "api-green", "db", "web")
	c.advance(2 * time.Hour) // includes a reload
	c.expectWrites()

	c.connect("shop/web", "shop/db", 5432, policy.Allow)
	c.expectWrites("db", "web")
	c.connect("shop/web", "shop/db", 5432, policy.Allow)
	c.advance(2 * time.Minute)
	c.expectWrites() // only a counter has changed
	c.connect("shop/db", "198.51.100.66", 443, policy.Deny)
	c.expectWrites("db")
	c.advance(10 * time.Minute)
	c.expectWrites("web")

	c.applyPolicies(shopPolicy("db", "{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {}}]}]}"))
	c.expectWrites("api-blue", "db", "web") // verdicts

	c.advance(time.Second)
	c.Index.Withdraw("shop/db", identity.SourceCNI)
	_, err := c.Observer.ForgetEdges(t.Context(), api.ForgetRequest{Service: "shop/db"})
	c.check(err)
	c.expectWrites("api-blue", "db", "web")
	if objects := c.objects("shop"); objects["db"] != "" || strings.Contains(objects["web"], `"db"`) {
		t.Error("forgotten edges are still published")
	}

	c.server.Apply(t, `{"kind": "Namespace", "metadata": {"name": "shop", "uid": "created again"}}`)
	c.await(func() bool { return c.Kubernetes.Namespaces()["shop"] == "created again" })
	c.expectWrites("api-blue", "api-green", "web")
}

func TestIdleServicesDelayNoCall(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.publish()
	for i := range 120 {
		c.pod(fmt.Sprint("shop/idle-", i))
	}
	c.connect("shop/web", "shop/db", 6000, policy.Allow)
	c.publish()
	if objects := c.objects("shop"); !strings.Contains(objects["web"], "6000") || len(objects) > 100 {
		t.Errorf("got %d objects, want a part of them, with the new call in %s", len(objects), objects["web"])
	}
}

func TestRoundAtRestComputesNothing(t *testing.T) {
	c := newCluster(t)
	c.Kubernetes.CatchUp(t.Context())
	c.stop() // the node is not at rest while it may still apply objects in the background
	c.runShop()
	expectComputed := func(after time.Duration, want bool) {
		t.Helper()
		c.advance(after)
		c.publish()
		if got := c.Publisher.Compared().Equal(c.clock()); got != want {
			t.Errorf("graphs computed after %v: got %v, want %v", after, got, want)
		}
	}
	expectComputed(time.Second, true)
	expectComputed(time.Second, false)

	// A count is not worth a write at once, so the rounds must come back to it.
	c.connect("shop/web", "shop/db", 5432, policy.Allow)
	expectComputed(time.Second, true)
	c.connect("shop/web", "shop/db", 5432, policy.Allow)
	expectComputed(time.Second, true)
	expectComputed(time.Second, false)
	expectComputed(time.Minute, true)
}

func TestRestoreAfterLosingAllNodes(t *testing.T) {
	c := newCluster(t)
	c.runShop()
	c.pod("shop/nightly")
	c.connect("shop/nightly", "shop/db", 5432, policy.Allow)
	c.publish()
	learned := func() (out []string) {
		for _, e := range c.Observer.Edges() {
			out = append(out, fmt.Sprint(e.Key, e.First.Unix(), e.Count(), e.Denied()))
		}
		return out
	}
	want, objects := learned(), c.objects("shop")

	c.advance(time.Hour)
	c.start()
	c.server.Refuse("ServiceGraph", http.StatusInternalServerError)
	if err := c.Publisher.Round(t.Context()); err == nil {
		t.Error("a failed list is not reported")
	}
	c.server.Refuse("ServiceGraph", 0)
	if !maps.Equal(objects, c.objects("shop")) {
		t.Error("objects changed before they were read")
	}
	c.pod("shop/db")
	c.pod("shop/api-blue", "app=api", "track=blue")
	c.pod("shop/api-green", "app=api", "track=green")
	c.connect("shop/api-blue", "shop/db", 5432, policy.Allow) // seen again before the restore
	c.server.Apply(t, `{"kind": "ServiceGraph", "metadata": {"namespace": "shop", "name": "damaged"}, "graph": {"edges": 1}}`)
	c.publish()
	if diff := cmp.Diff(want, learned()); diff != "" {
		t.Errorf("edges (-before +after):\n%s", diff)
	}
	if got := slices.Sorted(maps.Keys(c.objects("shop"))); !slices.Equal(got, slices.Sorted(maps.Keys(objects))) {
		t.Errorf("objects after the restore: %q", got)
	}
	text, err := c.team("shop").GenerateWith(t.Context(), api.GenerateRequest{Service: "shop/db"})
	if err != nil || !strings.Contains(text, "app: nightly") {
		t.Errorf("no rule for the job that has not run since (%v):\n%s", err, text)
	}
}
