package upgradecheck

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// allFlows is more than the number of flows that daemons return.
const allFlows = 100_000

// corrected is the first release in which workloads share neither resolvers nor gateways.
var corrected = version.MustParseGeneric("v0.5.0")

// records is the state and the recorded traffic of a cluster.
type records struct {
	status api.Status
	set    *policy.Set
	// before and after are the cluster before and after the upgrade. They differ in which pod ranges are excluded from "world".
	before, after *identity.View
	edges         []api.Edge
	flows         []api.Flow
}

func readRecords(ctx context.Context, env *cli.Env) (r records, err error) {
	if r.status, err = env.NodesStatus(ctx); err != nil {
		return r, err
	}
	index, err := readIndex(ctx, env)
	if err != nil {
		return r, err
	}
	nodes, err := readNodeObjects(ctx, env)
	if err != nil {
		return r, err
	}
	r.before, r.after = viewsOf(index, nodes)
	policies, err := env.Client().Policies(ctx)
	if err != nil {
		return r, err
	}
	if r.set, err = cli.ActivePolicies(policies); err != nil {
		return r, err
	}
	graph, err := env.Client().Graph(ctx)
	if err != nil {
		return r, err
	}
	r.edges = graph.Edges
	r.flows, err = env.Client().Flows(env.Scope(ctx, nil), api.FlowQuery{Limit: allFlows})
	for i := range r.flows {
		if r.flows[i].Node == "" { // a daemon before v0.4.0 returns only its own
			r.flows[i].Node = r.status.Node
		}
	}
	return r, err
}

func readIndex(ctx context.Context, env *cli.Env) (*identity.Index, error) {
	rows, err := env.Client().Workloads(ctx)
	if err != nil {
		return nil, err
	}
	workloads, services, err := offline.Identities(rows)
	if err != nil {
		return nil, err
	}
	index := identity.NewIndex("")
	for _, s := range services {
		index.SetService(identity.Service{Namespace: s.Namespace, Name: s.Name}, &s)
	}
	for i, w := range workloads {
		w.ID = rows[i].ID
		w.Service, _ = identity.ParseService(rows[i].Service) // the name comes from a daemon, so it is valid
		index.Upsert(w)
	}
	return index, nil
}

// outdatedNodes returns the nodes that answered and do not have the corrections yet.
func (r records) outdatedNodes() (out []string) {
	nodes := r.status.Nodes
	if len(nodes) == 0 {
		nodes = []api.NodeStatus{r.status.OfNode()}
	}
	for _, s := range nodes {
		if v, err := version.ParseGeneric(s.Version); err != nil || v.LessThan(corrected) {
			out = append(out, s.Node)
		}
	}
	return out
}

// readNode reads the rules of the workloads of a node.
func (r records) readNode(ctx context.Context, c *api.Client, name string) (*node, error) {
	n := &node{name: name, rules: map[*identity.Workload]oldRules{}}
	for _, w := range r.before.Workloads {
		if w.Node != name || w.HostNetwork || len(w.Addrs) == 0 {
			continue
		}
		text, err := c.Rules(ctx, w.Namespace+"/"+w.Name, true)
		if api.HasCode(err, api.NotFound) || api.HasCode(err, api.NotReady) { // it has no rules
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("rules of %s/%s: %w", w.Namespace, w.Name, err)
		}
		n.rules[w] = parseOldRules(text)
		n.resolvers = ordered.Addrs(n.resolvers, n.rules[w].resolvers)
		n.addrs = ordered.Addrs(n.addrs, n.rules[w].nodeAddrs)
	}
	for _, f := range r.flows {
		if f.Node == name {
			n.noteEnd(f.Client, f.ClientIP)
			n.noteEnd(f.Server, f.ServerIP)
		}
	}
	return n, nil
}

// noteEnd records the address of one end of a flow if the daemon named that end "node" or "dns".
func (n *node) noteEnd(name, addr string) {
	a, err := netip.ParseAddr(addr)
	if err != nil {
		return
	}
	switch name {
	case identity.Node.String():
		n.addrs = ordered.Addrs(n.addrs, []netip.Addr{a})
	case identity.Resolver.String():
		n.resolvers = ordered.Addrs(n.resolvers, []netip.Addr{a})
	}
}

// findGateways compares the addresses that count as the node with those of this machine, which must be the node.
func (n *node) findGateways(ctx context.Context, c *api.Client) error {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return err
	}
	for _, a := range n.addrs {
		if slices.ContainsFunc(own, func(x net.Addr) bool { return isAddr(x, a) }) {
			continue
		}
		// The address may come from an old flow, and belong to an interface that was removed since. Ask the daemon whether
		// it still counts the address as the node.
		x, err := c.Explain(ctx, api.ExplainRequest{Client: a.String(), Server: a.String(), Protocol: "TCP", Port: 1})
		if err != nil {
			return err
		}
		if x.Client == identity.Node.String() {
			n.gateways = append(n.gateways, a)
		}
	}
	return nil
}

func isAddr(x net.Addr, a netip.Addr) bool {
	p, err := netip.ParsePrefix(x.String())
	return err == nil && p.Addr() == a
}
