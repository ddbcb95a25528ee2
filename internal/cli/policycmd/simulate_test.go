package policycmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// In this inventory, web names the Service db, nothing calls the Service api, and the CronJob has never run.
var inventory = strings.Join([]string{
	"{apiVersion: v1, kind: Namespace, metadata: {name: shop}}",
	nodetest.Pod("shop", "db", 2), nodetest.Pod("shop", "api", 3),
	strings.Replace(nodetest.Pod("shop", "web", 4), "spec: {", "spec: {containers: [{name: web, env: [{name: DB_HOST, value: db}]}], ", 1),
	"{apiVersion: v1, kind: Service, metadata: {name: db, namespace: shop}, spec: {clusterIP: 10.96.0.2, selector: {app: db}, ports: [{port: 5432}]}}",
	"{apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop}, spec: {clusterIP: 10.96.0.3, selector: {app: api}, ports: [{port: 80}]}}",
	"{apiVersion: batch/v1, kind: CronJob, metadata: {name: backup, namespace: shop}, spec: {jobTemplate: {spec: {template: {spec: {containers: [{name: a}]}}}}}}",
}, "\n---\n")

func shopPolicy(spec string) string {
	return "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: a, namespace: shop}\nspec: " + spec
}

// simulateFiles runs "policy simulate --flows" with the inventory.
func simulateFiles(t *testing.T, policies string, recording any) (out simulation, exitCode int) {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.WriteFile("files.yaml", []byte(inventory+"\n---\n"+policies), 0o644); err != nil {
		t.Fatal(err)
	}
	var stdin, stdout, stderr bytes.Buffer
	if err := json.NewEncoder(&stdin).Encode(recording); err != nil {
		t.Fatal(err)
	}
	env := cli.NewEnv(&stdin, &stdout, &stderr)
	env.Output = "json"
	cmd := Simulate(env)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs([]string{"-f", "files.yaml", "--flows", "-"})
	exitCode = env.Exit(t.Context(), cmd.ExecuteContext(t.Context()))
	if err := json.Unmarshal(stdout.Bytes(), &out); err != nil {
		t.Fatalf("%v: %s", err, &stderr)
	}
	return out, exitCode
}

// TestSimulateAgreesWithDaemon previews policies in a daemon, and offline with that daemon's graph and manifests.
func TestSimulateAgreesWithDaemon(t *testing.T) {
	var server livetest.Server
	server.Apply(t, inventory)
	n, _ := nodetest.Follow(t, t.TempDir(), livetest.Kubeconfig(t, server.Start(t, nil)))
	wait.Until(t, "the first list", func() (any, bool) { return n.Kubernetes.Status(), n.Kubernetes.Synced() })
	n.Kubernetes.CatchUp(t.Context())
	nodetest.Connect(t, n, "shop/api", "shop/db", 5432)
	nodetest.Connect(t, n, "shop/api", "shop/web", 40123)
	client, host := resolve.PodPeer(n.Index.View().Find("shop", "api-1")), identity.Peer{Addr: netip.MustParseAddr("198.51.100.7")}
	n.Observer.Graph.Observe(flow.Record{
		Time: time.Now(), Event: flow.NewConnection, Workload: client.Workload.ID, Direction: policy.Egress, Verdict: policy.Allow,
		Client: client.Addr, Server: host.Addr, Protocol: identity.TCP, Port: 443, Count: 1,
	}, client, host, nil)
	wait.Until(t, "the declared dependencies", func() (any, bool) {
		got := n.Query.Known(t.Context()).Unseen
		return got, len(got) == 3
	})
	graph, err := n.Query.Graph(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, spec string
		breaks     int
		risks      []string // a part of each
	}{
		{"allow all", "{podSelector: {}, ingress: [{}]}", 0, []string{"CronJob"}},
		{"deny ingress", "{podSelector: {}}", 2, []string{"CronJob", "name the Service shop/db", "no client was seen on shop/api TCP/80, so calls to it would be blocked"}},
		{"ephemeral port", "{podSelector: {matchLabels: {app: web}}, ingress: [{ports: [{port: 40123}]}]}", 0, []string{"CronJob", "the kernel may have chosen"}},
		{"outside address", "{podSelector: {matchLabels: {app: api}}, policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: 198.51.100.7/32}}]}]}", 2, []string{"CronJob", "no DNS lookup"}},
	} {
		live, err := n.Query.Preview(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "a.yaml", Data: shopPolicy(tt.spec)}}})
		if err != nil {
			t.Fatal(err)
		}
		got, _ := simulateFiles(t, shopPolicy(tt.spec), graph)
		sameEdge := func(e cli.Edge, r api.PreviewRow) bool {
			return e.Client == r.Client && e.Server == r.Server && e.Port == r.Port && e.Reason == r.Reason
		}
		if want := slices.Concat(live.Breaks, live.Denies); len(want) != tt.breaks || !slices.EqualFunc(got.Breaks, want, sameEdge) {
			t.Errorf("%s: want %d edges to break\noffline: %+v\ndaemon:  %+v", tt.name, tt.breaks, got.Breaks, want)
		}
		if !slices.Equal(got.Risks, live.Risks) || !slices.EqualFunc(got.Risks, tt.risks, strings.Contains) {
			t.Errorf("%s: want risks about %q\noffline: %q\ndaemon:  %q", tt.name, tt.risks, got.Risks, live.Risks)
		}
	}
}

// TestSimulateKeepsNamesApart verifies that a rule for one name of an address does not hide that another one breaks.
func TestSimulateKeepsNamesApart(t *testing.T) {
	var graph api.Graph
	var flows []api.Flow
	for _, name := range []string{"a.example.com", "b.example.com"} {
		graph.Edges = append(graph.Edges, api.Edge{Client: "shop/api", Server: "198.51.100.7", Protocol: "TCP", Port: 443, Count: 1, Names: []string{name}})
		flows = append(flows, api.Flow{Client: "shop/api", Server: "198.51.100.7", Protocol: "TCP", Port: 443, Name: name})
	}
	for _, recording := range []any{graph, flows} {
		got, _ := simulateFiles(t, shopPolicy("{podSelector: {matchLabels: {app: api}}, policyTypes: [Egress], egress: [{to: [{dnsName: a.example.com}]}]}"), recording)
		if got.Allowed != 1 || len(got.Breaks) != 1 || got.Breaks[0].Server != "198.51.100.7" || strings.Contains(fmt.Sprint(got.Risks), "DNS lookup") {
			t.Errorf("%T: %+v", recording, got)
		}
	}
}

func TestSimulateWithMissingNodes(t *testing.T) {
	for idle, want := range map[bool]int{false: 1, true: 0} {
		graph := api.Graph{Missing: []api.MissingNode{{Node: "node2", Reason: "it is down", Idle: idle}}}
		if got, code := simulateFiles(t, shopPolicy("{podSelector: {}}"), graph); len(got.Incomplete) != want || code != want || len(got.Risks) == 0 {
			t.Errorf("idle %v: exit code %d, %+v", idle, code, got)
		}
	}
}
