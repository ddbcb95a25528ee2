package query_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func namespaceObject(name string) string {
	return "apiVersion: v1\nkind: Namespace\nmetadata: {name: " + name + "}"
}

// startStaging returns a node that has seen shared/proxy call staging/web, and that call staging/db.
func startStaging(t *testing.T) (*node.Node, *livetest.Server) {
	var server livetest.Server
	server.Apply(t, strings.Join([]string{
		namespaceObject("default"), namespaceObject("shared"), namespaceObject("staging"),
		nodetest.Pod("shared", "proxy", 2), nodetest.Pod("staging", "web", 3), nodetest.Pod("staging", "db", 4),
		"apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: proxy, namespace: shared}\nspec: {podSelector: {}}",
	}, "\n---\n"))
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	nodetest.Connect(t, n, "shared/proxy", "staging/web", 80)
	nodetest.Connect(t, n, "staging/web", "staging/db", 5432)
	wait.For(t, "the policies", func() error {
		if !n.Kubernetes.Synced() {
			return errors.New("not read yet")
		}
		return nil
	})
	return n, &server
}

// awaitEdges waits until the graph has exactly these edges.
func awaitEdges(t *testing.T, n *node.Node, want string) {
	t.Helper()
	wait.For(t, "the graph", func() error {
		graph, err := n.Query.Graph(t.Context())
		var edges []string
		for _, e := range graph.Edges {
			edges = append(edges, e.Client+">"+e.Server)
		}
		if got := strings.Join(edges, " "); err != nil || got != want {
			return fmt.Errorf("got %q, %v; want %q", got, err, want)
		}
		return nil
	})
}

func TestImportForAnotherNamespace(t *testing.T) {
	staging, _ := startStaging(t)
	export, err := staging.Observer.ExportEdges(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	n, server := startStaging(t)
	request := api.ImportRequest{Name: "a.jsonl", Data: export, Map: &map[string]string{"": "prod"}}
	if _, err := n.Observer.ImportEdges(t.Context(), request); err == nil || !strings.Contains(err.Error(), "--map FROM=prod") {
		t.Errorf("several sources: %v", err)
	}
	request.Map = &map[string]string{"staging": "prod"}
	result, err := n.Observer.ImportEdges(t.Context(), request)
	if got := fmt.Sprint(result.Mapped); err != nil || !strings.HasPrefix(got, "&{[prod] [shared/proxy] [the namespace prod does not exist") {
		t.Fatalf("got %s, %v", got, err)
	}
	server.Apply(t, namespaceObject("prod"))
	awaitEdges(t, n, "prod/web>prod/db shared/proxy>prod/web shared/proxy>staging/web staging/web>staging/db")
	text, err := n.Query.Generate(t.Context(), api.GenerateRequest{Namespace: "prod"})
	if err != nil || strings.Count(text, "kind: Policy") != 2 || !strings.Contains(text, "app: proxy") || strings.Contains(text, "staging") {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestDeletedNamespaceLeavesGraphAndPolicies(t *testing.T) {
	n, server := startStaging(t)
	server.Delete(t, nodetest.Pod("staging", "web", 3)+"\n---\n"+nodetest.Pod("staging", "db", 4))
	awaitEdges(t, n, "shared/proxy>staging/web staging/web>staging/db")
	server.Delete(t, namespaceObject("staging"))
	awaitEdges(t, n, "")
	if text, err := n.Query.Generate(t.Context(), api.GenerateRequest{}); err != nil || strings.Contains(text, "staging") {
		t.Errorf("%v\n%s", err, text)
	}
}
