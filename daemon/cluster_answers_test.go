package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// answers is a cluster of three nodes. Questions go to a, which runs no workload; b runs cart and c runs web.
type answers struct {
	a, b, c   *process
	cart, web *pod
	coverage  api.Coverage // of the last call
}

func (x *answers) on(node string) context.Context {
	return api.WithScope(ctx, api.Scope{Node: node, Report: func(c api.Coverage) { x.coverage = c }})
}

func TestClusterAnswers(t *testing.T) {
	t.Parallel()
	x := &answers{}
	x.a, x.b, x.c, x.cart, x.web = newClusterLab(t, 3).shop()
	x.a.knows("cart-1")
	eventually(t, "every node reaches all others", func() error {
		for _, d := range []*process{x.a, x.b, x.c} {
			if s, err := d.client.Status(x.on(api.AllNodes)); err != nil || len(s.Nodes) != 3 || s.Workloads != 2 {
				return fmt.Errorf("%d nodes with %d workloads, %v", len(s.Nodes), s.Workloads, err)
			}
		}
		return nil
	})
	// Each step builds on the state that the previous one leaves.
	for _, step := range []func(*testing.T){x.trace, x.traffic, x.follow, x.counts, x.audit, x.emergency, x.nodeDown} {
		if step(t); t.Failed() {
			return
		}
	}
}

func (x *answers) trace(t *testing.T) {
	file := api.File{Name: "cart.yaml", Data: `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: cart, namespace: shop}
spec:
  podSelector: {matchLabels: {app: cart}}
  ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: 8080}]}]
`}
	x.b.do(api.ApplyRequest{Files: []api.File{file}, Mode: "enforce", Wait: "1m"})
	for port, want := range map[uint16]string{8080: api.FatePass, 9090: api.FateDrop} {
		got, err := x.a.client.Trace(ctx, api.TraceRequest{Client: "shop/web", Server: "shop/cart", Protocol: "TCP", Port: port})
		x.a.n.must(err)
		if first, last := got.Steps[0], got.Steps[3]; got.Outcome != want || !got.Agrees || first.Node != x.c.n.name || last.Node != x.b.n.name || last.Fate != want || last.Table == "" {
			t.Errorf("trace to port %d: %+v; want %s by a rule on the server's node", port, got, want)
		}
	}
	remote, err := x.a.client.Rules(ctx, "shop/cart-1", true)
	if local, _ := x.b.client.Rules(ctx, "shop/cart-1", true); err != nil || remote != local || local == "" {
		t.Errorf("the rules of a workload of another node: %v\n%s", err, remote)
	}
}

func (x *answers) traffic(t *testing.T) {
	x.a.n.must(x.web.reaches(x.cart.v4, 8080))
	var flows []api.Flow
	eventually(t, "the flows of both ends", func() (err error) {
		flows, err = x.a.client.Flows(x.on(api.AllNodes), api.FlowQuery{Service: "shop/cart"})
		for _, d := range []*process{x.b, x.c} {
			if !slices.ContainsFunc(flows, func(f api.Flow) bool { return f.Node == d.n.name }) {
				return fmt.Errorf("%+v, %v", flows, err)
			}
		}
		return nil
	})
	if slices.ContainsFunc(flows, func(f api.Flow) bool { return f.Port != 8080 }) {
		t.Errorf("a probe was recorded: %+v", flows)
	}
	for node, want := range map[string]bool{x.a.n.name: false, x.b.n.name: true, api.AllNodes: true} {
		g, err := x.a.client.Graph(x.on(node))
		if got := slices.ContainsFunc(g.Edges, func(e api.Edge) bool { return e.Client == "shop/web" && e.Count > 0 }); err != nil || got != want {
			t.Errorf("counters of %s: %+v, %v", node, g.Edges, err)
		}
	}
	if _, err := x.a.client.Flows(x.on("elsewhere"), api.FlowQuery{}); !api.HasCode(err, api.NotFound) {
		t.Errorf("flows of an unknown node: %v", err)
	}
}

func (x *answers) follow(t *testing.T) {
	following, cancel := context.WithDeadline(x.on(api.AllNodes), soon())
	defer cancel()
	found, knocked := errors.New("found"), false
	err := x.a.client.FollowFlows(following, api.FlowQuery{Limit: 1}, func(f api.Flow) error {
		if f.Verdict == "deny" && f.Node == x.b.n.name {
			return found
		}
		if knocked {
			return nil
		}
		knocked = true // the past flow has arrived, so the stream is open
		return x.web.isDenied(x.cart.v4, 9090)
	})
	if !errors.Is(err, found) {
		t.Errorf("following the flows of other nodes: %v", err)
	}
}

func (x *answers) policies(node string) (active, shadow api.Policy) {
	list, err := x.a.client.Policies(x.on(node))
	x.a.n.must(err)
	for _, p := range list {
		if p.Shadow != nil {
			shadow = p
		} else {
			active = p
		}
	}
	return active, shadow
}

var promoteCart = api.ApplyRequest{Do: api.DoPromote, Names: []api.PolicyName{{Namespace: "shop", Name: "cart"}}}

func (x *answers) counts(t *testing.T) {
	x.a.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Shadow: true, Wait: "1m"})
	second := x.c.n.routed("web-2") // the first connection of a client is reported immediately
	x.c.add(second)
	eventually(t, "the shadow's denial", func() error {
		err := second.reaches(x.cart.v4, 8080)
		if _, shadow := x.policies(api.AllNodes); shadow.Shadow.Denied == 0 {
			return fmt.Errorf("%+v, %v", shadow.Shadow, err)
		}
		return nil
	})
	if active, _ := x.policies(api.AllNodes); active.Stats.Rules[0].Allowed == 0 || active.Stats.Rest.Denied == 0 || active.Stats.Uncounted != nil || active.Force.Nodes != 3 {
		t.Errorf("statistics of all nodes: %+v on %+v", active.Stats, active.Force)
	}
	active, shadow := x.policies(x.a.n.name)
	if active.Stats.Rules[0].Allowed > 0 || shadow.Shadow.Denied > 0 || !strings.Contains(shadow.Shadow.Missing[0], "only node") {
		t.Errorf("counts of one node: %+v, %+v", active.Stats, shadow.Shadow)
	}
	x.a.refuses(promoteCart, api.Conflict, "it would deny shop/web")
}

func (x *answers) audit(t *testing.T) {
	list, err := x.c.client.Audit(x.on(api.AllNodes), 0)
	var got []string
	for _, e := range list {
		got = append(got, e.Node+" "+e.From)
	}
	if want := []string{x.b.n.name + " api", x.a.n.name + " api"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("audit entries %q, %v; want each change once, from its node: %q", got, err, want)
	}
	if r, err := x.c.client.VerifyAudit(x.on(api.AllNodes)); err != nil || r.Fault != "" || x.coverage.Answered != 3 {
		t.Errorf("verified %+v on %+v, %v", r, x.coverage, err)
	}
}

// switchOn returns the nodes that the emergency switch did not reach.
func (x *answers) switchOn() (missed []string) {
	is, err := x.a.client.Apply(ctx, api.ApplyRequest{Mode: "learn", Services: []string{"*"}, Wait: "1m"})
	x.a.n.must(err)
	for _, n := range is.Nodes {
		if !n.InForce {
			missed = append(missed, n.Node)
		}
	}
	return missed
}

func (x *answers) emergency(t *testing.T) {
	x.cart.serve(9090)
	if missed := x.switchOn(); missed != nil {
		t.Errorf("the switch missed %q", missed)
	}
	x.a.n.must(x.web.reaches(x.cart.v4, 9090))
	if s, err := x.b.client.Status(ctx); err != nil || s.Emergency == nil {
		t.Errorf("another node does not show the switch: %+v, %v", s, err)
	}
	x.c.do(api.ApplyRequest{Do: api.DoLift, Wait: "1m"})
	x.a.n.must(x.web.isDenied(x.cart.v4, 9090))
	if s, err := x.a.client.Status(x.on(api.AllNodes)); err != nil || s.Emergency != nil {
		t.Errorf("after lifting: %+v, %v", s.Emergency, err)
	}
}

func (x *answers) nodeDown(t *testing.T) {
	x.b.kill()
	want := []string{x.b.n.name}
	if s, err := x.a.client.Status(x.on(api.AllNodes)); err != nil || len(s.Nodes) != 2 || len(s.Missing) != 1 || !slices.Equal(x.coverage.Gaps(), want) {
		t.Errorf("status covers %+v, %v", x.coverage, err)
	}
	if active, _ := x.policies(api.AllNodes); !slices.Equal(active.Stats.Uncounted, want) {
		t.Errorf("statistics: %+v", active.Stats)
	}
	x.a.refuses(promoteCart, api.Conflict, "no evidence from "+x.b.n.name)
	got, err := x.a.client.Trace(ctx, api.TraceRequest{Client: "shop/web-1", Server: "shop/cart-1", Protocol: "TCP", Port: 8080})
	if err != nil || len(got.Missing) != 1 || got.Steps[3].Fate != api.FateNotHere {
		t.Errorf("trace: %+v, %v", got, err)
	}
	list, err := x.a.client.Audit(x.on(api.AllNodes), 0)
	if err != nil || len(list) == 0 || list[0].From != "gossip" || list[0].Who != x.b.n.name {
		t.Errorf("the change of the missing node: %+v, %v", list, err)
	}
	for range 2 { // the second time, the switch is already on
		if missed := x.switchOn(); !slices.Equal(missed, want) {
			t.Errorf("the switch missed %q, want %q", missed, want)
		}
	}
}
