package backend

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clusterconn"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

const pluginAgent = "plugin"

// cluster is an API server that stores objects, and a real node that follows it.
type cluster struct {
	t       *testing.T
	node    *node.Node
	server  livetest.Server
	backend *Cluster
	client  *api.Client // through backend

	otherNode api.Kubernetes // in the status
	onStatus  func()         // if set, it is called before each status

	objectHistory *api.ObjectHistory // if set, it replaces that of the node
}

// newCluster starts a cluster in which api and web have connected to db, in the namespace shop.
func newCluster(t *testing.T, manifests ...string) *cluster {
	c := &cluster{t: t}
	for _, text := range append([]string{"{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: a}}}"}, manifests...) {
		c.server.Apply(t, text)
	}
	for i, app := range []string{"db", "api", "web"} {
		c.server.Apply(t, nodetest.Pod("shop", app, 2+i))
	}
	kubeconfig := livetest.Kubeconfig(t, c.server.Start(t, nil))
	c.node, _ = nodetest.Follow(t, t.TempDir(), kubeconfig)
	nodetest.Connect(t, c.node, "shop/api", "shop/db", 5432)
	nodetest.Connect(t, c.node, "shop/web", "shop/db", 5432)
	wait.For(t, "the first list", func() error {
		if !c.node.Kubernetes.Status().Synced {
			return fmt.Errorf("not synced")
		}
		return nil
	})
	c.node.Kubernetes.CatchUp(t.Context())
	none := func() string { return "" }
	c.backend = New(clusterconn.New(clusterconn.Options{Kubeconfig: kubeconfig, As: "ada"}, pluginAgent), c, Options{DefaultNamespace: none, Scope: none, Attended: true})
	t.Cleanup(func() { _ = c.backend.Close() })
	c.client = api.NewClientWithTransport("test", c.backend)
	return c
}

// put stores an object as another client would.
func (c *cluster) put(text string) { c.server.Apply(c.t, text) }

// dump returns the stored objects without bookkeeping.
func (c *cluster) dump() string {
	var lines []string
	for _, collection := range []string{"/api/v1/namespaces", "/apis/bulkhead.dev/v1alpha1/policies"} {
		err := restclient.List(c.t.Context(), c.backend.kube.Client, collection, func(o *object) {
			data, _ := json.Marshal(o.manifest())
			lines = append(lines, string(data))
		})
		if err != nil {
			c.t.Fatal(err)
		}
	}
	return strings.Join(lines, "\n")
}

// setFailure makes the plugin's requests fail with the HTTP status that fail returns, unless that is 0.
func (c *cluster) setFailure(fail func(*http.Request) int) {
	c.server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.UserAgent() != pluginAgent {
			return false
		}
		code := fail(r)
		if code != 0 {
			livetest.Fail(w, code, http.StatusText(code))
		}
		return code != 0
	})
}

// RoundTrip is the daemon's API for the Cluster.
func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.WithContext(api.WithNamespace(r.Context(), r.Header.Get(api.HeaderNamespace)))
	switch q := c.node.Query; r.Method + " " + r.URL.Path {
	case "POST " + api.PathPreview:
		return serve(r, q.Preview)
	case "POST " + api.PathPolicies:
		return serve(r, q.Apply)
	case "POST " + api.PathReview:
		return serve(r, c.node.Observer.Decide)
	case "POST " + api.PathQuarantines:
		return serve(r, q.Quarantine)
	case "PUT " + api.PathModes:
		return serve(r, q.SetMode)
	case "GET " + api.PathPolicies:
		return respond(q.Policies(r.Context()))
	case "GET " + api.PathStatus:
		if c.onStatus != nil {
			c.onStatus()
		}
		return respond(api.Status{Nodes: []api.NodeStatus{{Node: "node1", Kubernetes: c.node.Kubernetes.Status()}, {Node: "node2", Kubernetes: &c.otherNode}}}, nil)
	case "GET " + api.PathModes:
		return respond(q.Modes(r.Context()))
	case "GET " + api.PathHistory:
		if n, err := strconv.ParseUint(r.URL.Query().Get("generation"), 10, 64); err == nil {
			g, err := c.node.Desired.Generation(r.Context(), n)
			return respond([]api.Generation{g}, err)
		}
		return respond(c.node.Desired.PolicyHistory(r.Context(), 0))
	case "POST " + api.PathRecords:
		return serve(r, q.Records)
	case "GET " + api.PathObjectHistory:
		if c.objectHistory != nil {
			return respond(*c.objectHistory, nil)
		}
		return respond(c.node.Kubernetes.ObjectHistory(r.Context()), nil)
	}
	return nil, api.Errorf(api.NotFound, "%s: not in this test", r.URL.Path)
}

func (c *cluster) apply(r api.ApplyRequest) api.ApplyResult {
	c.t.Helper()
	preview, err := c.client.Preview(c.t.Context(), r)
	if err != nil {
		c.t.Fatal(err)
	}
	r.Token = preview.Token
	result, err := c.client.Apply(c.t.Context(), r)
	if err != nil {
		c.t.Fatal(err)
	}
	return result
}

// awaitPolicies waits until the node has exactly these policies, each as "NAME MODE SOURCE CLIENT".
func (c *cluster) awaitPolicies(want ...string) {
	c.t.Helper()
	wait.For(c.t, "the policies", func() error {
		if got := c.policies(); !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

func (c *cluster) policies() (out []string) {
	list, _ := c.node.Query.Policies(c.t.Context())
	for _, p := range list {
		client := strings.Trim(strings.Fields(p.YAML[strings.Index(p.YAML, "role: "):])[1], "}],")
		out = append(out, strings.Join([]string{p.Name, p.Mode, p.Source, client}, " "))
	}
	return out
}

// dbPolicy admits the pods with a role to shop/db. metadata has more fields, each after a comma.
func dbPolicy(name, role, metadata string) string {
	return fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop%s}\n"+
		"spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {role: %s}}}]}]}\n", name, metadata, role)
}

func files(docs ...string) []api.File {
	return []api.File{{Name: "policies.yaml", Data: strings.Join(docs, "---\n")}}
}
