package backend

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// onWrite calls a function before each write of a policy. A result other than 0 is the HTTP status of its failure.
func (c *cluster) onWrite(f func() int) {
	c.setFailure(func(r *http.Request) int {
		if r.Method == http.MethodGet || !strings.Contains(r.URL.Path, "policies") || r.URL.Query().Has("dryRun") {
			return 0
		}
		return f()
	})
}

// Two policies swap their rules. Both rules exist at all times, also if the change is undone or fails midway.
func TestSwapOfRules(t *testing.T) {
	for failing := range int32(4) {
		c := newCluster(t, dbPolicy("x", "api", ""), dbPolicy("z", "web", ""))
		original := c.dump()
		var writes atomic.Int32
		c.onWrite(func() int {
			if stored := c.dump(); !strings.Contains(stored, `"role":"api"`) || !strings.Contains(stored, `"role":"web"`) {
				t.Errorf("a rule is missing after %d writes:\n%s", writes.Load(), stored)
			}
			if writes.Add(1) == failing {
				return http.StatusForbidden
			}
			return 0
		})

		_, err := c.client.Apply(t.Context(), api.ApplyRequest{Files: files(dbPolicy("x", "web", ""), dbPolicy("z", "api", ""))})
		if (err != nil) != (failing > 0) {
			t.Fatalf("with a failure of write %d: got %v", failing, err)
		}
		if err == nil {
			c.awaitPolicies("x enforce kubernetes web", "z enforce kubernetes api")
			c.apply(api.ApplyRequest{Do: api.DoUndo})
		}
		if got := c.dump(); got != original {
			t.Errorf("with a failure of write %d: got\n%s\nwant\n%s", failing, got, original)
		}
	}
}

func TestOrderWithoutADaemon(t *testing.T) {
	version := func(name, role string) *object {
		o, err := decode(dbPolicy(name, role, ""))
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	enforced := namespaceObject("shop")
	enforced.setMode("", "enforce")
	edits := []edit{{namespaceObject("shop"), enforced}, {version("x", "api"), version("x", "web")}, {version("z", "web"), version("z", "api")}}

	var got []string
	for _, s := range stepsOf(edits, orderWithoutCluster(edits)) {
		got = append(got, fmt.Sprintf("stage %d: %s with %d rules", s.stage, s.after.Name, strings.Count(s.after.version(), "role:")))
	}
	want := []string{"stage 0: x with 2 rules", "stage 0: z with 1 rules", "stage 0: x with 1 rules", "stage 1: shop with 0 rules"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGapIsStatedBeforeTheChange(t *testing.T) {
	of := func(name, app string) string {
		return strings.Replace(dbPolicy(name, "api", ""), "app: db", "app: "+app, 1)
	}
	c := newCluster(t, of("x", "db"), of("z", "web"))
	c.apply(api.ApplyRequest{Mode: "enforce", Services: []string{"shop/db", "shop/web"}})
	isGap := func(text string) bool { return strings.Contains(text, "no safe order") }

	var warned atomic.Bool
	c.backend.options.Warn = func(format string, args ...any) { warned.Store(isGap(fmt.Sprintf(format, args...))) }
	c.onWrite(func() int {
		if !warned.Load() {
			t.Error("an object is written before the warning")
		}
		return 0
	})
	if _, err := c.client.Apply(t.Context(), api.ApplyRequest{Files: files(of("x", "web"), of("z", "db"))}); err != nil {
		t.Fatal(err)
	}

	if p, err := c.client.Preview(t.Context(), api.ApplyRequest{Do: api.DoUndo}); !slices.ContainsFunc(p.Risks, isGap) {
		t.Errorf("got the risks %q and %v, want a gap", p.Risks, err)
	}
}

func TestModeWaitsForTheSlowestNode(t *testing.T) {
	c := newCluster(t)
	var polls atomic.Int32
	c.onStatus = func() {
		if c.otherNode.Digest = "behind"; polls.Add(1) >= 3 {
			c.otherNode.Digest = c.node.Kubernetes.Status().Digest
		}
	}
	c.setFailure(func(r *http.Request) int {
		if r.Method == http.MethodPatch && !r.URL.Query().Has("dryRun") && polls.Load() < 3 {
			t.Error("the mode is written before all nodes have its policy")
		}
		return 0
	})
	if r := c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "api", "")), Mode: "enforce"}); len(r.Modes) != 1 {
		t.Errorf("got the modes %q, want one", r.Modes)
	}
}

func TestLabelWithoutEffectIsAwaited(t *testing.T) {
	c := newCluster(t)
	p := &plan{labels: []api.ModeLabel{{Namespace: "shop", Mode: "alert"}}} // that is the default
	if seen, err := c.backend.hasSeen(t.Context(), p); seen || err != nil {
		t.Errorf("got %v, %v; want that the daemon has not seen it", seen, err)
	}
}

func TestRuleThatMovesIsNeverAbsent(t *testing.T) {
	const wide = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: clients, namespace: shop}\n" +
		"spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [{}]}\n"
	c := newCluster(t, wide)

	var mu sync.Mutex
	var hadNewRule []bool // whenever the old rule was being removed
	c.setFailure(func(r *http.Request) int {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/clients") && !r.URL.Query().Has("dryRun") {
			active, _ := c.node.Query.Policies(t.Context())
			mu.Lock()
			defer mu.Unlock()
			hadNewRule = append(hadNewRule, slices.ContainsFunc(active, func(p api.Policy) bool { return p.Name == "db" }))
		}
		return 0
	})
	c.apply(api.ApplyRequest{Files: files(strings.Replace(wide, "[{}]", "[]", 1), dbPolicy("db", "api", ""))})

	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(hadNewRule, []bool{true}) {
		t.Errorf("the node had the new rule when the old one was removed: got %v, want [true]", hadNewRule)
	}
}
