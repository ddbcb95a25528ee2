package observe_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// scene is a node whose clock the test moves.
type scene struct {
	*node.Node
	t   *testing.T
	dir string
	now time.Time
}

func newScene(t *testing.T) *scene {
	s := &scene{t: t, dir: t.TempDir(), now: time.Now()}
	s.start()
	return s
}

func (s *scene) start() {
	s.Node = nodetest.New(s.t, s.dir, &s.now)
	s.Alerts.List.Now = func() time.Time { return s.now }
}

// call reports a connection of web-1, and returns the number of edges in all alerts.
func (s *scene) call(server string, port uint16, verdict policy.Verdict) (alerted int) {
	r := flow.Record{Time: s.now, Event: flow.NewConnection, Direction: policy.Egress, Client: netip.MustParseAddr("10.88.0.2"),
		Server: netip.MustParseAddr(server), Protocol: identity.TCP, Port: port, Verdict: verdict, Count: 1}
	if verdict == policy.Deny {
		r.Event = flow.Denied
	}
	s.Observer.HandleRecord("web-1", r)
	s.Observer.ReviewNow()
	for range 5 {
		s.now = s.now.Add(time.Second)
		s.Alerts.Work()
	}
	for _, a := range s.Alerts.List.List() {
		alerted += len(a.Details.Edges)
	}
	return alerted
}

const cart = "10.88.0.3"

// TestFirstPeriod verifies that a service that never was in mode learn has a baseline after its first day.
func TestFirstPeriod(t *testing.T) {
	s := newScene(t)
	if _, err := s.Query.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "alert"}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name  string
		after time.Duration
		port  uint16
		want  int
	}{
		{"the first call", 0, 80, 0},
		{"a nightly call", 20 * time.Hour, 81, 0},
		{"the nightly call again", 24 * time.Hour, 81, 0},
		{"a new edge", time.Minute, 22, 1},
	} {
		s.now = s.now.Add(step.after)
		if got := s.call(cart, step.port, policy.Allow); got != step.want {
			t.Errorf("%s: %d edges in alerts, want %d", step.name, got, step.want)
		}
	}
}

// TestTeachesItself verifies that a new service is trusted only in mode alert, and only where mode learn was not used.
func TestTeachesItself(t *testing.T) {
	s := newScene(t)
	s.Observer.LockBaselines() // shop is in mode learn
	for _, mode := range []string{"alert", "enforce"} {
		if _, err := s.Query.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: mode}); err != nil {
			t.Fatal(err)
		}
		for namespace, want := range map[string]bool{"shop": false, "blog": mode == "alert"} {
			if got := s.Observer.TeachesItself(identity.Service{Namespace: namespace, Name: "new"}); got != want {
				t.Errorf("namespace %s in mode %s: %t, want %t", namespace, mode, got, want)
			}
		}
	}
}

// TestEndedPodAfterRestart verifies that retries to an ended pod leave no edge and no alert, hours and a restart later.
func TestEndedPodAfterRestart(t *testing.T) {
	s := newScene(t)
	const old = "10.88.1.2"
	s.Index.Upsert(identity.Workload{ID: "db", Namespace: "shop", Name: "db-0", Labels: identity.Labels{"app": "db"},
		Addrs: []netip.Addr{netip.MustParseAddr(old)}, Source: identity.SourceGossip})
	s.Index.Withdraw("db", identity.SourceGossip)
	s.now = s.now.Add(2 * time.Hour)
	if _, err := s.Observer.ImportEdges(t.Context(), api.ImportRequest{Data: export(t, s)}); err != nil { // stores the learned state
		t.Fatal(err)
	}
	if err := s.Store.Close(); err != nil {
		t.Fatal(err)
	}
	s.start()
	for _, verdict := range []policy.Verdict{policy.Allow, policy.Deny} {
		if alerted := s.call(old, 5432, verdict); alerted > 0 || len(s.Observer.Edges()) > 0 {
			t.Errorf("%s: %d edges in alerts, and in the graph %v", verdict, alerted, s.Observer.Edges())
		}
	}
	if flows, _ := s.Observer.Flows(api.FlowQuery{}, nil); len(flows) != 2 || flows[1].Server != "shop/db" || !strings.Contains(flows[1].Rule, "ended") {
		t.Errorf("flows %+v", flows)
	}
}

func export(t *testing.T, s *scene) string {
	text, err := s.Observer.ExportEdges(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestLongGoneServicesAreHidden(t *testing.T) {
	s := newScene(t)
	s.call(cart, 80, policy.Allow)
	s.Index.Withdraw("cart-1", identity.SourceCNI)
	for _, want := range []int{1, 0} {
		s.now = s.now.Add(31 * 24 * time.Hour)
		if shown, kept := len(s.Observer.CurrentEdges()), len(s.Observer.Edges()); shown != want || kept != 1 {
			t.Errorf("%d edges shown and %d kept, want %d and 1", shown, kept, want)
		}
	}
}

// TestRepeatsToEndedPod verifies that repeated denials, which are counted over an interval, are not attributed to a pod
// that ended in that interval before the first of them.
func TestRepeatsToEndedPod(t *testing.T) {
	s := newScene(t)
	deny := api.File{Name: "web.yaml", Data: `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web, namespace: shop},
  spec: {podSelector: {}, policyTypes: [Egress]}}`}
	if _, err := s.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{deny}, Mode: "enforce"}); err != nil {
		t.Fatal(err)
	}
	s.Index.Withdraw("cart-1", identity.SourceCNI)
	s.now = time.Now().Add(time.Second) // the index has the real clock
	s.call(cart, 80, policy.Deny)
	s.Observer.HandleRecord("web-1", flow.Record{Time: s.now, Event: flow.Denied, Direction: policy.Egress, Client: netip.MustParseAddr("10.88.0.2"),
		Server: netip.MustParseAddr(cart), Protocol: identity.TCP, Port: 80, Count: 2, Repeat: true})
	if alerted := s.call(cart, 80, policy.Deny); alerted != 1 || len(s.Observer.Edges()) > 0 {
		t.Errorf("%d edges in alerts, want 1; in the graph %v", alerted, s.Observer.Edges())
	}
}

// TestCallFromAddressOfEndedPod verifies that a late packet of an ended pod is ignored, and that a later one is learned.
func TestCallFromAddressOfEndedPod(t *testing.T) {
	s := newScene(t)
	r := flow.Record{Time: s.now, Event: flow.NewConnection, Direction: policy.Ingress, Client: netip.MustParseAddr(cart),
		Server: netip.MustParseAddr("10.88.0.2"), Protocol: identity.TCP, Port: 80, Verdict: policy.Allow, Count: 1}
	s.Observer.HandleRecord("web-1", r)
	s.Index.Withdraw("cart-1", identity.SourceCNI)
	s.now = time.Now() // the index has the real clock
	for _, step := range []struct {
		after time.Duration
		edges int
	}{{time.Second, 1}, {time.Minute, 2}} {
		s.now = s.now.Add(step.after)
		r.Time = s.now
		if s.Observer.HandleRecord("web-1", r); len(s.Observer.Edges()) != step.edges {
			t.Errorf("after %s: edges %v, want %d", step.after, s.Observer.Edges(), step.edges)
		}
	}
}

// TestSenderAtAddressOfEndedPod verifies that a flow does not call its sender ended, which may be a new pod.
func TestSenderAtAddressOfEndedPod(t *testing.T) {
	s := newScene(t)
	s.Index.Withdraw("cart-1", identity.SourceCNI)
	s.now = time.Now().Add(time.Second) // the index has the real clock
	s.Observer.HandleRecord("web-1", flow.Record{Time: s.now, Event: flow.Denied, Direction: policy.Ingress, Client: netip.MustParseAddr(cart),
		Server: netip.MustParseAddr("10.88.0.2"), Protocol: identity.TCP, Port: 80, Count: 1})
	if rows, _ := s.Observer.Flows(api.FlowQuery{}, nil); len(rows) != 1 || rows[0].Rule != "(no known pod has this address)" {
		t.Errorf("flows %+v, want one from no known pod", rows)
	}
}
