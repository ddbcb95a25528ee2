package alerting_test

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// incident is a node on which shop/web calls an outside host.
type incident struct {
	*node.Node
	t   *testing.T
	now time.Time

	server string // the address that it calls instead
}

func newIncident(t *testing.T) *incident {
	x := &incident{t: t, now: time.Now()}
	x.Node = nodetest.New(t, t.TempDir(), &x.now)
	x.Alerts.List.Now = func() time.Time { return x.now }
	x.Health.SetUnready("")
	return x
}

func (x *incident) check(_ any, err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *incident) isolate() {
	const text = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop}, spec: {podSelector: {}, policyTypes: [Egress]}}"
	x.check(x.Query.Apply(x.t.Context(), api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: "web.yaml", Data: text}}}))
}

// call reports a connection to each of n ports, and returns all alerts.
func (x *incident) call(verdict policy.Verdict, first, n uint16) []alert.Alert {
	x.now = x.now.Add(time.Second)
	for port := first; port < first+n; port++ {
		r := flow.Record{Time: x.now, Workload: "web-1", Event: flow.NewConnection, Direction: policy.Egress, Verdict: verdict, Count: 1,
			Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr(cmp.Or(x.server, "198.51.100.7")), Protocol: identity.TCP, Port: port}
		if verdict == policy.Deny {
			r.Event = flow.Denied
		}
		x.Observer.HandleRecord("web-1", r)
	}
	sentences(x.Node, &x.now)
	return x.Alerts.List.List()
}

func (x *incident) mark(m api.AlertMark) api.AlertMarked {
	x.t.Helper()
	out, err := x.Query.MarkAlert(x.t.Context(), m)
	x.check(nil, err)
	return out
}

func (x *incident) quarantine(r api.QuarantineRequest) api.QuarantineResult {
	x.t.Helper()
	x.Protection.Connect(x.confirmQuarantines)
	out, err := x.Query.Quarantine(x.t.Context(), r)
	x.check(nil, err)
	return out
}

// confirmQuarantines stands in for the dataplane.
func (x *incident) confirmQuarantines() state.Report {
	s := x.Desired.Snapshot()
	out := state.Report{Workloads: map[string]state.Rules{}, Orders: true, SkipsOrdered: true}
	for _, w := range s.View.Workloads {
		out.Workloads[state.RulesKey(w)] = state.Rules{
			Mode: s.ModeOf(resolve.PodPeer(w)), Policies: state.Digest{}.Of(s.SetOf(w.ID), w), Quarantine: state.QuarantineReason(s.QuarantineOf(w)),
		}
	}
	return out
}

func (x *incident) isCutOff() bool { return x.Desired.Snapshot().HasQuarantines() }

// openPorts returns those of the denied calls that are not acknowledged, and the number of all.
func (x *incident) openPorts() (ports []uint16, all int) {
	review, err := x.Query.Review(x.t.Context())
	x.check(nil, err)
	for _, e := range review.Denied {
		if !e.Acknowledged {
			ports = append(ports, e.Port)
		}
	}
	return ports, len(review.Denied)
}

func listedAs(a alert.Alert) api.AlertMark {
	return api.AlertMark{ID: a.ID, Ack: true, Listed: []api.ListedAlert{{Kind: string(a.Kind), First: a.First}}}
}

// The scan has more ports than its alert lists.
func TestAcknowledgedCallsReturnWhenTheyRecur(t *testing.T) {
	x := newIncident(t)
	x.isolate()
	generation := x.Desired.Snapshot().Generation
	x.mark(api.AlertMark{ID: x.call(policy.Deny, 1000, 100)[0].ID, Ack: true})
	if open, all := x.openPorts(); len(open) > 0 || all != 100 || x.Desired.Snapshot().Generation != generation {
		t.Fatalf("got the open ports %v of %d, want none of 100, and no change of policies", open, all)
	}

	x.call(policy.Deny, 1090, 1)
	x.call(policy.Deny, 4444, 1)
	if open, _ := x.openPorts(); !slices.Equal(open, []uint16{1090, 4444}) {
		t.Errorf("got the open ports %v, want the repeated and the new one", open)
	}
	graph, err := x.Query.Graph(t.Context())
	shown := slices.DeleteFunc(graph.Edges, func(e api.Edge) bool { return e.Acknowledged })
	if err != nil || len(shown) != 2 {
		t.Errorf("the graph has %+v, %v; want two calls that are not acknowledged", shown, err)
	}
}

func TestListedAcknowledgementLeavesOtherAlertsOfItsID(t *testing.T) {
	x := newIncident(t)
	x.isolate()
	x.call(policy.Deny, 443, 1)
	list := x.call(policy.Deny, 4444, 1)
	if len(list) != 2 || list[0].ID != list[1].ID {
		t.Fatalf("got %+v, want two alerts with one ID", list)
	}
	x.mark(listedAs(list[0]))

	for _, a := range x.Alerts.List.List() {
		if a.Details.Acked.IsZero() != (a.Port == 4444) {
			t.Errorf("port %d: acknowledged at %v", a.Port, a.Details.Acked)
		}
	}
	if open, _ := x.openPorts(); !slices.Equal(open, []uint16{4444}) {
		t.Errorf("got the open ports %v, want 4444", open)
	}
}

func TestOnlyItsIDEndsTheQuarantineOfAnAlert(t *testing.T) {
	x := newIncident(t)
	x.call(policy.Allow, 3333, 1)
	x.Alerts.Send(alert.Alert{
		Kind: alert.NewEdge, Severity: alert.High, Verdict: policy.Allow, First: x.now, Last: x.now, Protocol: identity.TCP, Port: 3333,
		Client: alert.Party{Service: "shop/web", Workload: "shop/web-1"}, Server: alert.Party{Service: "world", Addr: netip.MustParseAddr("198.51.100.7")},
	})
	a := x.call(policy.Allow, 3333, 1)[0]
	x.quarantine(api.QuarantineRequest{Alert: a.ID})
	x.now = x.now.Add(time.Second)
	isOpen := func() bool { return x.Alerts.List.List()[0].Details.Acked.IsZero() }

	call := []api.Connection{{Client: "shop/web", Server: "198.51.100.7", Protocol: "TCP", Port: 3333}}
	x.check(x.Observer.Decide(t.Context(), api.ReviewRequest{Decision: "refuse", Edges: &call}))
	x.Alerting.Close(a.ID)
	if marked := x.mark(listedAs(a)); !strings.Contains(marked.StaysOpen, "the quarantine of shop/web-1") || !isOpen() || !x.isCutOff() {
		t.Fatalf("got %+v, open: %t, in quarantine: %t; want both, and a reason", marked, isOpen(), x.isCutOff())
	}

	want := []api.QuarantinedWorkload{{Name: "shop/web-1", Service: "shop/web"}}
	p, err := x.Query.Patch(t.Context(), api.PatchRequest{Alert: a.ID, Deny: true})
	if err != nil || !slices.Equal(p.Releases, want) {
		t.Errorf("deny: got %+v, %v; want it to announce %v", p, err, want)
	}
	for _, m := range []api.AlertMark{{ID: a.ID, Preview: true}, {ID: a.ID, Ack: true}} {
		if got := x.mark(m).Releases; got == nil || !slices.Equal(*got, want) || x.isCutOff() != m.Preview {
			t.Errorf("%+v: got %v, in quarantine: %t", m, got, x.isCutOff())
		}
	}
}

func TestLiftOfAServiceIncludesItsEndedPods(t *testing.T) {
	x := newIncident(t)
	x.quarantine(api.QuarantineRequest{Workloads: []string{"shop/web-1", "shop/cart-1"}})
	x.Index.Withdraw("web-1", identity.SourceCNI)
	x.Index.Withdraw("cart-1", identity.SourceCNI)

	r := x.quarantine(api.QuarantineRequest{Services: []string{"shop/web"}, Lift: true})
	rest := x.Desired.Snapshot().Ordered.List()
	if !slices.Equal(r.Ended, []string{"shop/web-1"}) || len(rest) != 1 || rest[0].Name != "cart-1" {
		t.Errorf("got %+v and the orders %+v, want only that of the other service to remain", r, rest)
	}
}

// A change has cut the call off too, but its undo would not let the call pass.
func TestQuarantinedCallBlamesNoChange(t *testing.T) {
	for _, deniedBefore := range []bool{false, true} {
		x := newIncident(t)
		x.call(policy.Allow, 443, 1)
		x.isolate()
		if deniedBefore {
			x.mark(api.AlertMark{ID: x.call(policy.Deny, 443, 1)[0].ID, Ack: true})
		}
		x.quarantine(api.QuarantineRequest{Services: []string{"shop/web"}})

		list := x.call(policy.Deny, 443, 1)
		a := list[len(list)-1]
		blames := a.Details.Cause != "" || a.Details.Edges[0].Until != "" || strings.Contains(a.Advice, "undo")
		if blames || !a.Details.Acked.IsZero() || !strings.Contains(a.Title, "quarantine") || !strings.Contains(a.Reason, "quarantine") {
			t.Errorf("denied before: %t: got %+v with %+v, want an open alert that names only the quarantine", deniedBefore, a, a.Details)
		}
	}
}

// The client's own policy denies the call first, so it needs a decision, but no undo would let it pass.
func TestDeniedCallToQuarantinedServerBlamesNoChange(t *testing.T) {
	for _, deniedBefore := range []bool{false, true} {
		x := newIncident(t)
		x.server = "10.88.0.3"
		x.call(policy.Allow, 443, 1)
		x.isolate()
		if deniedBefore {
			x.mark(api.AlertMark{ID: x.call(policy.Deny, 443, 1)[0].ID, Ack: true})
		}
		x.quarantine(api.QuarantineRequest{Services: []string{"shop/cart"}})

		for _, ports := range []uint16{1, 2} {
			open := slices.DeleteFunc(x.call(policy.Deny, 443, ports), func(a alert.Alert) bool { return !a.Details.Acked.IsZero() })
			if len(open) != 1 {
				t.Fatalf("denied before: %t: got the open alerts %+v, want one", deniedBefore, open)
			}
			a := open[0]
			blames := a.Details.Cause != "" || a.Details.Edges[0].Until != "" || strings.Contains(a.Advice, "undo")
			if blames || !strings.Contains(a.Reason, "quarantine") || !a.Details.Edges[0].AlsoQuarantined || !strings.Contains(a.Advice, "allow") {
				t.Errorf("denied before: %t: got %+v with %+v, want it to name the quarantine and no change", deniedBefore, a, a.Details)
			}
		}
	}
}
