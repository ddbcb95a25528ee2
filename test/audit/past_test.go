package audit

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
)

const allowAll = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: all, namespace: shop},
  spec: {podSelector: {matchLabels: {app: b}}, ingress: [{}]}}`

// TestOpenedTwice opens service b by a mode and by a policy, and asks about both periods after a restart.
func TestOpenedTwice(t *testing.T) {
	t.Parallel()
	before := time.Now()
	n, ctx := newNodes(t, 2, map[string]any{}), t.Context()
	setMode := func(mode string) {
		_, err := n.API("n1").SetMode(ctx, api.ServiceMode{Service: "shop/b", Mode: mode})
		must(t, err)
	}

	// Each step notes a time at which the graph showed its result.
	shown := map[time.Time]string{}
	step := func(passes bool, want string) (at time.Time) {
		t.Helper()
		until(t, func() error {
			n.call("c1", "b2", passes)
			at = time.Now()
			return n.showsAt(at, want)
		})
		shown[at] = want
		return at
	}
	since := step(false, "enforce enforced deny").Format(time.RFC3339Nano)
	n.call("a1", "b2", true)
	setMode("alert")
	step(true, "alert open alert")
	setMode("enforce")
	step(false, "enforce enforced deny")
	must(t, n.Apply(ctx, "n1", allowAll))
	step(true, "enforce open allow")
	must(t, n.Delete(ctx, "n1", "all"))
	step(false, "enforce enforced deny")

	n.stopGracefully("n2")
	n.prints(`(?s)no answer from n2.*shop/b +- `, "exposure", "shop/b", "--since", since, "--details")
	n.prints(`are unknown.\nThere was no answer from n2`, "exposure", "shop/b", "--since", since)
	must(t, n.StartDaemon(ctx, "n2"))
	n.prints(`(?s)open +mode alert.*enforced.*open +a rule admits any client.*enforced.*unknown +a gap in the record of n2: down`,
		"exposure", "shop/b", "--since", since, "--details")
	n.prints(`(?s)shop/b was open 2 times.*1 client got in only because of that: shop/c.*set mode alert.*shop/c connected.*`+
		`created NetworkPolicy shop/all.*shop/c connected.*n2 has gaps: the daemon was down`, "exposure", "shop/b", "--since", since)
	n.prints(`shop/b +shop/c .*mode alert(?s:.*)\nshop/b +shop/c .*shop/all`, "exposure", "-n", "shop", "--since", since, "--details")

	var x past.Exposure
	must(t, json.Unmarshal([]byte(n.prints(`(?s)^\{.*`, "exposure", "shop/b", "--since", since, "-o", "json")[0]), &x))
	b := x.Services[0]
	if len(b.Changes) != 2 {
		t.Errorf("%d widening changes, want 2", len(b.Changes))
	}
	for _, change := range b.Changes {
		if !slices.ContainsFunc(b.Callers, func(c *past.Caller) bool { return c.Client == "shop/c" && c.Change.Equal(change.Time) }) {
			t.Errorf("no call of the stranger names the change %+v", change)
		}
	}

	for at, want := range shown {
		must(t, n.showsAt(at, want))
	}
	if g, err := n.API("n1").RecordedGraph(ctx, before); err != nil || len(g.Nodes) > 0 || !strings.Contains(fmt.Sprint(g.Notes), "modes and policies are unknown") {
		t.Errorf("before the record: %+v, %v", g, err)
	}
	for _, args := range [][]string{{"soon"}, {""}, {"2999-01-01"}, {"1h", "--fail-on-excess"}} {
		if out, err := n.run(append([]string{"exposure", "--since"}, args...)...); err == nil || !strings.Contains(out, "--since") {
			t.Errorf("--since %q: %v\n%s", args, err, out)
		}
	}
}

// showsAt compares the mode and status of b, and the verdict of c's call in the graph of a time.
func (n *nodes) showsAt(at time.Time, want string) error {
	g, err := n.API("n1").RecordedGraph(n.t.Context(), at)
	b := slices.IndexFunc(g.Nodes, func(n api.GraphNode) bool { return n.Name == "shop/b" })
	call := slices.IndexFunc(g.Edges, func(e api.Edge) bool { return e.Client == "shop/c" && e.Server == "shop/b" })
	if err != nil || b < 0 || call < 0 {
		return fmt.Errorf("the graph of %v lacks the call: %+v, %v", at, g, err)
	}
	if got := fmt.Sprintf("%s %s %s", g.Nodes[b].Mode, g.Nodes[b].Protection.Status, g.Edges[call].Verdict); got != want {
		return fmt.Errorf("the graph of %v shows %q, want %q", at, got, want)
	}
	return nil
}
