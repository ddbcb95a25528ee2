package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// activeWithin is how long a command waits after a change for the nodes to confirm its rules.
const activeWithin = 10 * time.Second

// AwaitActive repeats a check until it finds a change active, or the time for that is over. It returns the last result.
func AwaitActive(ctx context.Context, every time.Duration, check func() (isActive bool, err error)) (bool, error) {
	deadline := time.Now().Add(activeWithin)
	for {
		isActive, err := check()
		if err != nil || isActive || time.Now().After(deadline) {
			return isActive, err
		}
		if !Sleep(ctx, every) {
			return false, ctx.Err()
		}
	}
}

// AddActiveNodes queries on how many nodes each policy is active, and stores that in the policies. It returns false if
// the daemon is not in a cluster.
func (env *Env) AddActiveNodes(ctx context.Context, all []api.Policy) (api.ClusterForce, bool, error) {
	force, err := env.Client().ClusterForce(ctx)
	if api.HasCode(err, api.NotFound) {
		return force, false, nil
	}
	for i := range all {
		name := all[i].Kind + " " + PolicyName(all[i])
		if all[i].Mode == "shadow" {
			name += " (shadow)"
		}
		if f, known := force.Policies[name]; known {
			all[i].Force = &f
		}
	}
	return force, err == nil, err
}

// NodesOf returns a text such as "3/3", or "" for a policy that exists only on this node.
func NodesOf(f *api.PolicyForce) string {
	if f == nil {
		return ""
	}
	return fmt.Sprintf("%d/%d", f.Nodes, f.OfNodes)
}

// PrintForce prints on how many nodes and workloads all policies are active, and the exceptions.
func (env *Env) PrintForce(force api.ClusterForce) {
	var activeNodes, activeWorkloads, allWorkloads int
	for _, n := range force.Nodes {
		if n.InForce {
			activeNodes++
			activeWorkloads += n.Workloads
		}
		allWorkloads += n.Of
	}
	where := fmt.Sprintf("in %d of %s", activeWorkloads, Plural(allWorkloads, "workload", "workloads"))
	if allWorkloads == 0 {
		where = "where no workload runs"
	}
	fmt.Fprintf(env.Out, "active on %d of %s, %s\n", activeNodes, Plural(len(force.Nodes), "node", "nodes"), where)
	printLaggards(env.View(env.Out), force.Nodes)
}

// printLaggards names the nodes on which a policy is not active.
func printLaggards(v View, nodes []api.NodeForce) {
	for _, n := range nodes {
		if !n.InForce {
			v.Line("not on     %s: %s", n.Node, v.Invoked(n.Error))
		}
	}
}

// Laggards returns the nodes on which a change is not active.
func Laggards(nodes []api.NodeForce) (names []string) {
	for _, n := range nodes {
		if !n.InForce {
			names = append(names, n.Node)
		}
	}
	return names
}

// CheckActive returns an error unless an awaited change is active on all nodes.
func (env *Env) CheckActive(r api.ApplyResult) error {
	laggards := Laggards(r.Nodes)
	if len(laggards) == 0 {
		return nil
	}
	all := otherNodes(env.Platform(), len(r.Nodes))
	return Refused("generation %d is not active on %d of %s: %s", r.Generation, len(laggards), all, NodeNames(laggards))
}

func otherNodes(p Platform, n int) string { return Plural(n, "other "+p.Node(), "other "+p.Node()+"s") }

// PrintActive prints on which of the other nodes an awaited change is active.
func PrintActive(v View, nodes []api.NodeForce) {
	if len(nodes) == 0 {
		return
	}
	slowest := slices.MaxFunc(nodes, func(a, b api.NodeForce) int { return cmp.Compare(a.Seconds, b.Seconds) })
	active := len(nodes) - len(Laggards(nodes))
	v.Line("active on %d of %s after %s", active, otherNodes(v.Platform, len(nodes)), Millis(slowest.Seconds))
	printLaggards(v, nodes)
}

// NodesStatus returns the status of all nodes, or of the one that --node names.
func (env *Env) NodesStatus(ctx context.Context) (api.Status, error) {
	s, coverage, err := Gather(ctx, env, env.Client().Status)
	s.Missing = coverage.Missing
	return s, err
}

// ActivePolicies parses the active policies from the daemon's list.
func ActivePolicies(all []api.Policy) (*policy.Set, error) {
	var list []policy.Policy
	for _, p := range all {
		if p.Mode == policy.ModeShadow {
			continue
		}
		read, err := policy.Parse(p.Kind+"/"+PolicyName(p), []byte(p.YAML))
		if err != nil {
			return nil, err
		}
		list = append(list, read...)
	}
	return policy.NewSet(list...)
}
