package query_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// dbPolicy lets one client reach shop/db.
func dbPolicy(name, mode, client string) []api.File {
	return []api.File{{Name: name + ".yaml", Data: fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop}\n"+
		"spec: {mode: %s, podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: %s}}}]}]}", name, mode, client)}}
}

// shopInKubernetes starts a node that has seen api and web connect to db. A policy of the API server allows only api.
func shopInKubernetes(t *testing.T, more ...api.File) *node.Node {
	var server livetest.Server
	files := append(dbPolicy("db", "enforce", "api"), more...)
	for _, f := range files {
		server.Apply(t, f.Data)
	}
	for i, app := range []string{"db", "api", "web"} {
		server.Apply(t, nodetest.Pod("shop", app, 2+i))
	}
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	nodetest.Connect(t, n, "shop/api", "shop/db", 5432)
	nodetest.Connect(t, n, "shop/web", "shop/db", 5432)
	wait.For(t, "the policies", func() error {
		if got := len(n.Desired.Snapshot().Policies.ByRef); got != len(files) {
			return fmt.Errorf("%d policies", got)
		}
		return nil
	})
	return n
}

func TestPreviewOfKubernetesObjects(t *testing.T) {
	n := shopInKubernetes(t)
	before := n.Desired.Snapshot()
	enforce := api.ModeLabel{Namespace: "shop", Mode: "enforce"}
	for name, row := range map[string]struct {
		request api.ApplyRequest
		want    string
	}{
		"replace": {api.ApplyRequest{Files: dbPolicy("db", "enforce", "nobody"), ModeLabels: []api.ModeLabel{enforce}},
			"changed [Policy shop/db] removed [] modes [namespace shop: alert → enforce] breaks [shop/api shop/web]"},
		"same rules": {api.ApplyRequest{Files: dbPolicy("db", "enforce", "api")}, "changed [] removed [] modes [] breaks []"},
		"delete":     {api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "db"}}}, "changed [] removed [Policy shop/db] modes [] breaks []"},
		"to shadow":  {api.ApplyRequest{Kubernetes: true, Files: dbPolicy("db", "shadow", "api")}, "changed [] removed [Policy shop/db] modes [] breaks []"},
		"prune":      {api.ApplyRequest{Kubernetes: true, Prune: true}, "changed [] removed [Policy shop/db] modes [] breaks []"},
		"label":      {api.ApplyRequest{ModeLabels: []api.ModeLabel{enforce}}, "changed [] removed [] modes [namespace shop: alert → enforce] breaks [shop/web]"},
		"exception": {api.ApplyRequest{ModeLabels: []api.ModeLabel{enforce, {Namespace: "shop", Service: "db", Mode: "alert"}}},
			"changed [] removed [] modes [namespace shop: alert → enforce] breaks []"},
	} {
		p, err := n.Query.Preview(t.Context(), row.request)
		var clients []string
		for _, b := range p.Breaks {
			clients = append(clients, b.Client)
		}
		if got := fmt.Sprint("changed ", p.Changed, " removed ", p.Removed, " modes ", p.Modes, " breaks ", clients); err != nil || got != row.want {
			t.Errorf("%s: %v\ngot  %s\nwant %s", name, err, got, row.want)
		}
		if _, err := n.Query.Apply(t.Context(), row.request); err == nil {
			t.Errorf("%s: the daemon changed an object of the Kubernetes API", name)
		}
	}
	if after := n.Desired.Snapshot(); after.Policies != before.Policies || len(after.Modes.Named()) > 0 {
		t.Error("a preview changed the desired state")
	}
}

func TestAlertChangeOfKubernetesPolicy(t *testing.T) {
	n, now := shopInKubernetes(t), time.Now()
	n.Alerts.Send(alert.Alert{Kind: alert.DeniedBy, Severity: alert.Medium, First: now, Last: now, Protocol: identity.TCP, Port: 5432,
		Client: alert.Party{Service: "shop/web"}, Server: alert.Party{Service: "shop/db"}})
	n.Alerts.Work()
	change, err := n.Query.AlertChange(t.Context(), api.AlertChangeRequest{ID: n.Alerts.List.Flush()[0].ID, Allow: true})
	if err != nil || len(change.Objects) != 1 || len(change.Files) != 0 || !strings.Contains(change.Objects[0].Data, "app: web") {
		t.Fatalf("%+v, %v", change, err)
	}
	p, err := n.Query.Preview(t.Context(), api.ApplyRequest{Kubernetes: true, Files: change.Objects})
	if err != nil || len(p.Changed) != 1 || len(p.Denies) != 0 {
		t.Errorf("preview of the proposal: %+v, %v", p, err)
	}
}

func TestShadowBesideKubernetesPolicy(t *testing.T) {
	n := shopInKubernetes(t, dbPolicy("db.shadow", "shadow", "web")...)
	view, policies := n.Index.View(), n.Desired.Snapshot().Policies
	for client, want := range map[string][2]policy.Verdict{"api": {policy.Allow, policy.Deny}, "web": {policy.Deny, policy.Allow}} {
		c := policy.Connection{Client: resolve.PodPeer(view.Workload("pod:shop/" + client + "-1")), Server: resolve.PodPeer(view.Workload("pod:shop/db-1")),
			Protocol: identity.TCP, Port: 5432}
		if got := [2]policy.Verdict{policies.Set.Evaluate(view, c).Verdict, policies.Shadows.Set.Evaluate(view, c).Verdict}; got != want {
			t.Errorf("%s: active and shadow verdicts %v, want %v", client, got, want)
		}
	}
}
