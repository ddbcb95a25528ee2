package policystatus_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/policystatus"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func dbPolicy(name, spec string) string {
	return fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop, generation: 1}\n"+
		"spec: {podSelector: {matchLabels: {app: db}}, %s}", name, spec)
}

// lastStatus summarizes the last status that was written for the policy db.
func lastStatus(server *livetest.Server) (summary string) {
	for _, request := range server.Written() {
		var body struct{ Status live.PolicyStatus }
		text, ok := strings.CutPrefix(request, "PATCH /apis/bulkhead.dev/v1alpha1/namespaces/shop/policies/db/status ")
		if !ok || json.Unmarshal([]byte(text), &body) != nil {
			continue
		}
		summary = fmt.Sprintf("%d/%d", body.Status.ActiveNodes, body.Status.Nodes)
		for _, c := range body.Status.Conditions {
			summary += fmt.Sprintf(" %s=%s:%s", c.Type, c.Status, c.Reason)
		}
		if s := body.Status.Shadow; s != nil {
			summary += fmt.Sprintf(" %+v", *s)
		}
	}
	return summary
}

func TestStatus(t *testing.T) {
	const (
		good    = "1/1 Accepted=True:Valid Active=True:AllNodes "
		enforce = "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop, labels: {bulkhead.dev/mode: enforce}}"
	)
	db, podOnNode2 := dbPolicy("db", "policyTypes: [Ingress]"), strings.NewReplacer("node1", "node2", "db-1", "db-2").Replace(nodetest.Pod("shop", "db", 3))
	for name, row := range map[string]struct {
		objects []string
		command api.ApplyRequest
		want    string
	}{
		"alert":    {objects: []string{db}, want: good + "Enforced=False:ModeNotEnforce"},
		"enforced": {objects: []string{db, enforce}, want: good + "Enforced=True:ModeEnforce"},
		"shadow": {objects: []string{dbPolicy("db", "mode: shadow"), enforce},
			want: good + "Enforced=False:Shadow {Passed:0 WouldDeny:0 WouldAllow:0}"},
		"mode by command": {[]string{db, enforce}, api.ApplyRequest{Mode: "alert", Services: []string{"shop/db"}}, good + "Enforced=False:ModeOverridden"},
		"emergency":       {[]string{db, enforce}, api.ApplyRequest{Mode: "learn", Services: []string{"*"}}, good + "Enforced=False:EmergencySwitch"},
		"policy by command": {[]string{db, enforce}, api.ApplyRequest{Files: []api.File{{Name: "db.yaml", Data: db}}},
			"0/1 Accepted=False:Overridden Active=False:NotAccepted Enforced=False:NotAccepted"},
		"unknown field": {objects: []string{dbPolicy("db", "ingress: [{since: 1}]"), enforce},
			want: "1/1 Accepted=False:Invalid Active=True:AllNodes Enforced=True:ModeEnforce"},
		"pod on a silent node": {objects: []string{db, enforce, "apiVersion: v1\nkind: Node\nmetadata: {name: node2}", podOnNode2},
			want: "1/2 Accepted=True:Valid Active=Unknown:NodesNotAnswering Enforced=Unknown:NotConfirmed"},
		"pod on Fargate": {objects: []string{db, enforce, "apiVersion: v1\nkind: Node\nmetadata: {name: node2, labels: {eks.amazonaws.com/compute-type: fargate}}", podOnNode2},
			want: good + "Enforced=False:WorkloadWithoutRules"},
		"silent node": {objects: []string{db, enforce, "apiVersion: v1\nkind: Node\nmetadata: {name: node2}"},
			want: "1/2 Accepted=True:Valid Active=True:AllNodes Enforced=True:ModeEnforce"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var server livetest.Server
			server.Apply(t, nodetest.Pod("shop", "db", 2))
			n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
			if _, err := n.Query.Apply(t.Context(), row.command); err != nil {
				t.Fatal(err)
			}
			server.Apply(t, strings.Join(row.objects, "\n---\n"))
			wait.For(t, row.want, func() error {
				if got := lastStatus(&server); got != row.want {
					return fmt.Errorf("got %q", got)
				}
				return nil
			})
		})
	}
}

// TestLeaseConfirmsStatuses verifies that the Lease appears only once all statuses are written.
func TestLeaseConfirmsStatuses(t *testing.T) {
	t.Parallel()
	var server livetest.Server
	var refusals, renewals atomic.Int32
	server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/leases/bulkhead-status") {
			if renewals.Add(1); lastStatus(&server) == "" {
				t.Error("the Lease confirms a status that was not written")
			}
		}
		refuses := strings.HasSuffix(r.URL.Path, "/db/status") && refusals.Add(1) == 1
		if refuses {
			livetest.Fail(w, http.StatusInternalServerError, "refused by the test")
		}
		return refuses
	})
	server.Apply(t, dbPolicy("db", "policyTypes: [Ingress]"))
	nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	wait.Until(t, "a renewal of the Lease", func() (any, bool) { return renewals.Load(), renewals.Load() > 0 })
}

func TestOnlyChangesAreWritten(t *testing.T) {
	var server livetest.Server
	server.Apply(t, dbPolicy("db", "mode: enforce")+"\n---\n"+dbPolicy("db.shadow", "mode: shadow"))
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	var objects []kubesync.NativeObject
	wait.For(t, "the objects", func() error {
		if objects, _ = n.Kubernetes.NativeObjects(); len(objects) != 2 {
			return fmt.Errorf("%d objects", len(objects))
		}
		return nil
	})
	slices.SortFunc(objects, func(a, b kubesync.NativeObject) int { return strings.Compare(a.Name, b.Name) })
	db, shadow := &objects[0], &objects[1]
	counts, err := n.Shadows.Collect(t.Context(), api.AllNodes)
	if err != nil {
		t.Fatal(err)
	}
	w, begin := policystatus.New(env.Env{}, n.Desired, nil, nil, nil), time.Now()
	for _, step := range []struct {
		name string
		at   time.Duration
		edit func()
		want string
	}{
		{"new objects", 0, func() {}, "[db db.shadow]"},
		{"no change", time.Second, func() {}, "[]"},
		{"counts right after a write", 2 * time.Second, func() { shadow.Status.Shadow.Passed++ }, "[]"},
		{"counts later", time.Minute, func() {}, "[db.shadow]"},
		{"a node has left", time.Minute, func() {
			db.Status.Nodes, db.Status.ActiveNodes, db.Status.Conditions[1].Message = 2, 2, "active on 2 of 2 nodes"
		}, "[]"},
		{"a new generation comes first", time.Minute, func() { db.Status.Conditions = nil; shadow.Generation++ }, "[db.shadow db]"},
	} {
		step.edit()
		if got := fmt.Sprint(w.Round(objects, counts, begin.Add(step.at))); got != step.want {
			t.Errorf("%s: wrote %s, want %s", step.name, got, step.want)
		}
	}
	if db.Status.Nodes != 1 {
		t.Errorf("the last write has %d nodes, want 1", db.Status.Nodes)
	}
}
