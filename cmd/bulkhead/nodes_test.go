package main

import (
	"context"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
)

// partial is a daemon on n1 that reaches n2 and not n3.
type partial struct{ server.Backend }

var lostNode = []api.MissingNode{{Node: "n3", Reason: "it is down"}}

func (partial) covers(ctx context.Context) (missing []api.MissingNode) {
	if s, ok := api.ScopeOf(ctx); ok && s.Node == api.AllNodes {
		s.Report(api.Coverage{Answered: 2, Missing: lostNode})
		return lostNode
	}
	return nil
}

func (p partial) Status(ctx context.Context) (api.Status, error) {
	s := api.Status{Node: "n1", Emergency: &api.Emergency{}, Missing: p.covers(ctx)}
	s.Nodes = []api.NodeStatus{s.OfNode(), {Node: "n2", Emergency: s.Emergency, Unprotected: []api.Unprotected{{Namespace: "shop", Name: "db-0"}}}}
	return s, nil
}

func (p partial) Flows(ctx context.Context, _ api.FlowQuery) ([]api.Flow, error) {
	p.covers(ctx)
	return []api.Flow{{Client: "shop/web", Server: "shop/db"}}, nil
}

func (p partial) Policies(ctx context.Context) ([]api.Policy, error) {
	p.covers(ctx)
	return []api.Policy{{Kind: "NetworkPolicy", Namespace: "shop", Name: "db", Mode: "enforce",
		Stats: &api.PolicyStats{Since: time.Now().AddDate(-1, 0, 0), Rules: []api.RuleStats{{Direction: "ingress"}}},
		YAML: "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: db, namespace: shop}\n" +
			"spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: 5432}]}]}\n"}}, nil
}

func (partial) Alerts(context.Context, string, int) ([]json.RawMessage, error) { return nil, nil }

func (partial) Trace(context.Context, api.TraceRequest) (api.Trace, error) {
	return api.Trace{Outcome: api.FatePass, Agrees: true, Missing: lostNode}, nil
}

func (partial) Apply(context.Context, api.ApplyRequest) (api.ApplyResult, error) {
	return api.ApplyResult{Nodes: []api.NodeForce{{Node: "n2", InForce: true}, {Node: "n3", Error: "it is down"}}}, nil
}

func TestMissingNodes(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "api.sock")
	s, err := server.Open(server.Config{Socket: socket}, partial{&files{}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() { <-done; _ = s.Close() })
	for _, c := range []struct {
		command   string
		code      int
		want, not string
	}{
		{"status", 0, "no answer  n3: it is down\n           to find the cause: bulkhead doctor\n", ""},
		{"status -o json", 0, `"kind": "missing"`, ""},
		{"status", 0, "EMERGENCY  the emergency switch is on", ""},
		{"doctor", 1, "n2: shop/db-0 runs without rules", ""},
		{"doctor", 1, "not checked: no answer from n3", ""},
		{"doctor", 1, "warn  emergency  the emergency switch is on", ""},
		{"flows", 0, "warning  no answer from n3: it is down", ""},
		{"flows --node n1", 0, "shop/db", "n3"},
		{"policy lint --used", 1, "n3 did not answer", "remove it"},
		{"policy lint --used --node n1", 0, "on node n1, the rule was never used", "remove it"},
		{"trace shop/web shop/db TCP/5432", 1, "no answer from n3", ""},
		{"mode --all learn", 3, "did not reach n3,", ""},
	} {
		var out strings.Builder
		code := run(t.Context(), append(strings.Fields(c.command), "--socket", socket), strings.NewReader(""), &out, &out)
		if code != c.code || !strings.Contains(out.String(), c.want) || c.not != "" && strings.Contains(out.String(), c.not) {
			t.Errorf("%s: exit code %d, want %d with %q and without %q:\n%s", c.command, code, c.code, c.want, c.not, &out)
		}
	}
}
