package dataplane

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// nodeAccess returns what the node filter lets the workload's own node call.
func (f *facts) nodeAccess() nodefilter.NodeAccess {
	if f.node == state.NodeOpen || f.mode == policy.Learn {
		return nodefilter.NodeAccess{}
	}
	set, a := f.state.Policies.Set, nodefilter.NodeAccess{Mode: f.mode}
	if f.node == state.NodeTried {
		set, a.Mode = f.state.Policies.Shadows.Set, policy.Learn
	}

	a.Denied = state.DeniedToNode(set, f.view, f.me)
	for _, port := range f.me.ProbePorts {
		if a.Denied.Contains(portset.At(identity.TCP, port)) {
			a.Probes = append(a.Probes, port)
		}
	}
	a.Reject = ruleset.Rejects(ruleset.Spec{Mode: a.Mode, Sides: f.sides}, policy.Ingress)
	return a
}

// serveNode gives the node filter the workload's access. While that depends on something unknown, the filter keeps what it
// has, so that no probe fails and nothing opens.
func (w *workload) serveNode(g *nsHandle, f *facts, limits constraints) {
	a := f.nodeAccess()
	probesUnknown := a.Stops() && !f.probesKnown
	w.probesUnknown.Store(probesUnknown)
	mayBeIncomplete := f.mode == policy.Enforce && (limits.coverage != Complete || limits.keepsActive())
	if !probesUnknown && !mayBeIncomplete {
		w.nodeAccess.Store(&a)
		g.backends.ServeNode(a)
	}
}

// nodeFault explains why the tables on the node do not apply a workload's policy, or returns "".
func (w *workload) nodeFault() string {
	if w.probesUnknown.Load() {
		return "its node may reach every port, because its probes are unknown until the Kubernetes API lists the pod"
	}
	if err := w.refusal(); err != nil {
		return err.Error()
	}
	return ""
}

// refusal returns an error while the kernel refuses a table on the node that the workload needs. Its own rules are active
// nevertheless, so a reconcile does not fail, and the container starts.
func (w *workload) refusal() error {
	if w.dp.backends == nil {
		return nil
	}
	if err := cmp.Or(w.dp.backends.Refusal(w.id), w.lookups.Refusal()); err != nil {
		return fmt.Errorf("the kernel refused a table on its node, so denied traffic may pass: %w", err)
	}
	return nil
}

// withNodeAccess corrects the record of a connection from the node that the workload's own rules passed and policy denies.
// It returns false if nothing remains to report.
func (w *workload) withNodeAccess(r flow.Record) (_ flow.Record, report bool) {
	a := w.nodeAccess.Load()
	passedHere := r.Direction == policy.Ingress && r.Sensor == flow.InNamespace && r.Verdict == policy.Allow
	if a == nil || a.Mode == policy.Learn || !passedHere || !a.Denies(r.Protocol, r.Port) || !slices.Contains(w.dp.index.View().NodeAddrs, r.Client) {
		return r, true
	}
	if r.Event == flow.NewConnection && a.Mode == policy.AlertMode {
		r.Verdict = policy.Alert
	}
	return r, r.Event != flow.Usage // the counter includes the clients that the node forwards, which it reports itself
}

// Unclosable returns why no policy can close this node, or "".
func (dp *Manager) Unclosable() string {
	if firewall.NoConntrack() {
		return "its kernel lacks module nft_ct (CONFIG_NFT_CT)"
	}
	return ""
}

// OpenProbes returns why pods in the node's network can reach the ports of probes, or "".
func (dp *Manager) OpenProbes() string {
	if dp.backends == nil {
		return "the node has no filter"
	}
	if err := dp.backends.OpenProbes(); err != nil {
		return err.Error()
	}
	return ""
}
