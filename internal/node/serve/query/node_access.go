package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// nodeAccess is what one node knows about the calls of its own network. A daemon that answers can read allowNode in a policy.
type nodeAccess struct {
	OpenProbes string           // why pods in its network can reach the ports of probes, if they can
	Unclosable string           // why its own clients cannot be filtered, if they cannot
	Learned    []api.Connection // its calls that are in the baselines
}

func (q *Service) localNodeAccess(_ context.Context, withCalls bool) (out nodeAccess, _ error) {
	out.OpenProbes = q.Dataplane.OpenProbes()
	out.Unclosable = q.Dataplane.Unclosable()
	if !withCalls {
		return out, nil
	}
	for _, e := range q.Observer.Graph.Edges() {
		if e.Client.Kind != identity.Node {
			continue
		}
		if _, known := q.Observer.Baseline.Knows(flow.Sighting{Key: e.Key}); known {
			out.Learned = append(out.Learned, patch.NameOf(e.Key))
		}
	}
	return out, nil
}

// nodeAccesses has the answers by node.
type nodeAccesses struct {
	self    string
	answers map[string]nodeAccess
	missing []api.MissingNode
}

func (q *Service) gatherNodeAccess(ctx context.Context, withCalls bool) (nodeAccesses, error) {
	out := nodeAccesses{self: q.Config.Node, answers: map[string]nodeAccess{}}
	coverage, err := q.calls.nodeAccess.Gather(ctx, api.AllNodes, withCalls, func(node string, a nodeAccess) { out.answers[node] = a })
	out.missing = coverage.Missing
	return out, err
}

// openProbes returns why pods on the host network may reach the probes of one of some workloads, or "".
func (n nodeAccesses) openProbes(workloads ...*identity.Workload) string {
	for _, w := range workloads {
		node := cmp.Or(w.Node, n.self)
		switch a, answered := n.answers[node]; {
		case len(w.ProbePorts) == 0:
		case !answered:
			return "node " + node + " did not answer"
		case a.OpenProbes != "":
			return "on node " + node + ", " + a.OpenProbes
		}
	}
	return ""
}

// obstacle returns why no service can close its node, or "". Any node may get a pod of the service.
func (n nodeAccesses) obstacle() string {
	if len(n.missing) > 0 {
		return fmt.Sprintf("an older daemon would drop a policy with allowNode, and node %s cannot confirm its version: %s; "+
			"upgrade or repair it first", n.missing[0].Node, n.missing[0].Reason)
	}
	for _, node := range slices.Sorted(maps.Keys(n.answers)) {
		if why := n.answers[node].Unclosable; why != "" {
			return fmt.Sprintf("%s cannot filter its own clients, because %s; install the module, and restart the daemon", node, why)
		}
	}
	return ""
}

// closeNodes adds the edits that make the node an ordinary client of some services.
func (q *Service) closeNodes(ctx context.Context, b *patch.Builder, source patch.Source, services []string) error {
	nodes, err := q.gatherNodeAccess(ctx, true)
	if err != nil {
		return err
	}
	learned := map[api.Connection]bool{}
	for _, a := range nodes.answers {
		for _, c := range a.Learned {
			learned[c] = true
		}
	}

	for _, service := range services {
		closing, err := b.CloseNode(service, func(k flow.Key) bool { return learned[patch.NameOf(k)] })
		if err != nil {
			return err
		}
		if closing == nil {
			continue
		}
		if s, err := identity.ParseService(service); err == nil {
			closing.OpenProbes = nodes.openProbes(source.Services.Workloads(s)...)
		}
		closing.Obstacle = cmp.Or(nodes.obstacle(), closing.Obstacle)
		b.Patch.NodeClosings = append(b.Patch.NodeClosings, *closing)
	}
	return nil
}

// addProbeLimits says of each closed service who can call the ports of its probes.
func (q *Service) addProbeLimits(ctx context.Context, current *state.State, services []api.ServiceExposure) (err error) {
	probed := map[string][]*identity.Workload{}
	for _, w := range current.View.Workloads {
		if len(w.ProbePorts) > 0 && w.IsRunning() && current.NodeStateOf(w) == state.NodeClosed {
			probed[w.Service.String()] = append(probed[w.Service.String()], w)
		}
	}
	if len(probed) == 0 {
		return nil
	}

	nodes, err := q.gatherNodeAccess(ctx, false)
	for i, s := range services {
		if members := probed[s.Service]; len(members) > 0 {
			if why := nodes.openProbes(members...); why != "" {
				services[i].Limits = append(services[i].Limits, openProbesText(members[0].ProbePorts, why))
			}
		}
	}
	return err
}

func openProbesText(ports []uint16, why string) string {
	var names []string
	for _, port := range ports {
		names = append(names, flow.PortName(identity.TCP, port))
	}
	return fmt.Sprintf("containers on the host network can reach the ports of its probes (%s): %s", count.List(names, len(names)), why)
}

// atProbe returns the connection that decides a call from a closed node to the port of a probe, and notes on who may make it.
func (q *Service) atProbe(ctx context.Context, current *state.State, c policy.Connection) (policy.Connection, []string) {
	server := c.Server.Workload
	isProbed := server != nil && c.Protocol == identity.TCP && slices.Contains(server.ProbePorts, c.Port)
	if !isProbed || !slices.Contains(current.View.NodeOf(server), c.Client.Addr) || current.NodeStateOf(server) != state.NodeClosed {
		return c, nil
	}
	asProcess := c
	asProcess.Client = identity.Peer{Kind: identity.Node, Addr: c.Client.Addr}
	if current.DecideSide(asProcess, policy.Ingress).Rule != policy.BuiltInProbe {
		return c, nil
	}

	nodes, _ := q.gatherNodeAccess(ctx, false) // an error leaves the node unknown
	if why := nodes.openProbes(server); why != "" {
		return asProcess, []string{openProbesText([]uint16{c.Port}, why)}
	}
	return c, []string{"the port of a probe is open to the node's own processes, and not to pods on the host network"}
}
