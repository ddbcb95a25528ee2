package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// TestExcludedNode verifies that a node whose daemon is down is reported as missing while it has a pod of the chart.
// After that it is a node without a daemon, and neither changes nor previews wait for it. It can return, although
// the cleanup has deleted its key.
func TestExcludedNode(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	server, config := l.nodes[0].serveAPI()
	other := l.nodes[1].name
	chartPod := func(component, node string) string {
		return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s-%s, namespace: bulkhead-system, labels: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: %[1]s}}\n"+
			"spec: {nodeName: %[2]s, hostNetwork: true}\nstatus: {phase: Pending}", component, node)
	}
	otherNode := fmt.Sprintf("apiVersion: v1\nkind: Node\nmetadata: {name: %s, creationTimestamp: '2020-01-01T00:00:00Z'}\n"+
		"status: {addresses: [{type: InternalIP, address: %s}]}", other, l.addr(1))
	server.Apply(t, strings.Join([]string{otherNode, chartPod("daemon", l.nodes[0].name), chartPod("holder", other),
		"apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: shop}\nspec: {nodeName: " + other + "}\nstatus: {phase: Running, podIP: 198.51.100.9}"}, "\n---\n"))
	l.lines = config
	a := l.start(0)
	l.lines = ""
	b := l.start(1)
	all := api.WithScope(ctx, api.Scope{Node: api.AllNodes})
	status := func(alive, down int, named bool) func() error {
		return func() error {
			s, err := a.client.Status(all)
			if err == nil && (s.Cluster.Alive != alive || len(s.Cluster.Dead) != down || len(s.Missing) != down || strings.Contains(fmt.Sprint(s), "shop/web on "+other) != named) {
				err = fmt.Errorf("%+v, missing %+v, warnings %q", s.Cluster, s.Missing, s.Warnings)
			}
			return err
		}
	}
	eventually(t, "both are members", status(2, 0, false))
	b.stop()
	eventually(t, "one is down", status(1, 1, false))
	gaps := func() []string {
		preview, err := a.client.Preview(ctx, api.ApplyRequest{Mode: "enforce", Services: []string{"*"}})
		a.n.must(err)
		return preview.Incomplete
	}
	if len(gaps()) == 0 {
		t.Error("a preview is complete although a daemon is down")
	}

	// New pods, as after any upgrade, do not admit another key.
	a.n.must(os.RemoveAll(filepath.Join(l.nodes[1].dir, "state")))
	started := time.Now().Add(time.Second).UTC().Format(time.RFC3339) // rounded up
	newHolder := strings.Replace(chartPod("holder", other), "phase: Pending", "phase: Running, startTime: '"+started+"'", 1)
	server.Apply(t, newHolder)
	b = l.start(1)
	a.wantAlert(alert.Cluster, "the other key", func(x alert.Alert) bool { return strings.Contains(x.Reason, "presents a different key") })
	b.stop()

	server.Delete(t, newHolder)
	eventually(t, "it has no daemon", status(1, 0, true))
	if got := gaps(); len(got) > 0 {
		t.Errorf("a node without a daemon makes previews incomplete: %q", got)
	}
	result, err := a.client.Apply(ctx, api.ApplyRequest{Mode: "learn", Services: []string{"*"}, Wait: "1m"})
	a.n.must(err)
	for _, n := range result.Nodes {
		if !n.InForce {
			t.Errorf("the emergency switch waits for %+v", n)
		}
	}

	// The upgrade that includes the node again restarts the other daemon.
	wait.Text(t, "the exclusion to be stored", "the chart excludes", a.out.String)
	a.stop()
	server.Apply(t, newHolder)
	l.lines = config
	a = l.start(0)
	l.lines = ""
	eventually(t, "it is expected again", status(1, 1, false))
	l.start(1)
	eventually(t, "it has returned", status(2, 0, false))
}
