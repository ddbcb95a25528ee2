package policystatus

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/shadow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The types of conditions.
const (
	accepted = live.ConditionAccepted // the object is used as written
	active   = "Active"               // the nodes have this version; see [facts.activity]
	enforced = "Enforced"             // the rules of all workloads that it selects are confirmed to be in mode enforce
)

// facts is the state of the cluster from which statuses are computed.
type facts struct {
	counts  *shadow.Counts
	modes   *desired.Modes
	table   *state.Table
	doubts  map[policy.Key][]*identity.Workload // selected workloads that are unconfirmed or have no rules
	selects map[store.PolicyRef]map[identity.Service]bool
	nodes   map[policy.Key]map[string]bool // the lagging nodes that run a workload to which a policy or its shadow applies
	now     time.Time
	lease   string // NAMESPACE/NAME of the Lease that confirms the statuses
}

func newFacts(counts *shadow.Counts, table *state.Table, now time.Time) *facts {
	s := table.State
	f := &facts{
		counts:  counts,
		modes:   s.Modes,
		table:   table,
		doubts:  map[policy.Key][]*identity.Workload{},
		selects: counts.Policies().Selects(s.View, now),
		nodes:   laggingNodes(counts, s.View),
		now:     now,
	}
	for _, w := range s.View.Workloads {
		if !table.Counts(w) || !state.InDoubt(table.Of(w)) {
			continue
		}
		for _, p := range s.Policies.Set.Applying(w) {
			f.doubts[p.Key()] = append(f.doubts[p.Key()], w)
		}
	}
	return f
}

// status computes the status of an object.
func (f *facts) status(o *kubesync.NativeObject) live.PolicyStatus {
	ref, loaded := f.find(o)
	nodes := f.counts.Active(ref)
	if !loaded {
		nodes.Nodes = 0
	}
	return f.statusWith(o, nodes.Nodes, nodes.OfNodes)
}

// statusWith is like status for given counts of nodes. Conditions keep their transition time while their status stays the same.
func (f *facts) statusWith(o *kubesync.NativeObject, activeNodes, nodes int) live.PolicyStatus {
	out := live.PolicyStatus{ObservedGeneration: o.Generation, ActiveNodes: activeNodes, Nodes: nodes}
	set := func(kind string, status metav1.ConditionStatus, reason, message string) {
		c := metav1.Condition{
			Type:               kind,
			Status:             status,
			Reason:             reason,
			Message:            message,
			ObservedGeneration: o.Generation,
			LastTransitionTime: metav1.NewTime(f.now),
		}
		if old := meta.FindStatusCondition(o.Status.Conditions, kind); old != nil && old.Status == status {
			c.LastTransitionTime = old.LastTransitionTime
		}
		out.Conditions = append(out.Conditions, c)
	}
	switch {
	case o.Overridden:
		set(accepted, metav1.ConditionFalse, "Overridden", o.Problem)
	case o.Problem != "":
		set(accepted, metav1.ConditionFalse, "Invalid", o.Problem)
	default:
		set(accepted, metav1.ConditionTrue, "Valid", "active")
	}
	ref, loaded := f.find(o)
	status, reason, message := f.activity(o, &out)
	set(active, status, reason, message)
	if ref.Kind != policy.KindAddressGroup {
		status, reason, message = f.enforcement(ref, loaded)
		set(enforced, status, reason, message)
	}
	if loaded && ref.Shadow {
		out.Shadow = &live.ShadowCounts{}
		out.Shadow.Passed, out.Shadow.WouldDeny, out.Shadow.WouldAllow = f.counts.Totals(ref)
	}
	return out
}

// find returns the policy or shadow that an object defines, and whether this node has loaded it.
func (f *facts) find(o *kubesync.NativeObject) (store.PolicyRef, bool) {
	ref := store.PolicyRef{Key: policy.Key{Kind: o.Kind.One(), Namespace: o.Namespace, Name: o.Name}}
	if f.counts.Policies().ByRef[ref].From != store.SourceKubernetes {
		ref.Shadow = true // the object is not the active policy, so it can only be the shadow
	}
	return ref, o.Defines(f.counts.Policies().ByRef[ref])
}

const notAccepted = "see the condition " + accepted

// enforcement returns the condition Enforced.
func (f *facts) enforcement(ref store.PolicyRef, loaded bool) (status metav1.ConditionStatus, reason, message string) {
	var open, overridden []string
	for _, s := range resolve.SortedServices(f.selects[ref]) {
		mode := f.modes.Of(s)
		declared := f.modes.Declared(s)
		if mode != policy.Enforce {
			open = append(open, fmt.Sprintf("%s (%s)", s, mode))
		}
		if mode != declared {
			overridden = append(overridden, fmt.Sprintf("%s (%s instead of %s)", s, mode, declared))
		}
	}
	status = metav1.ConditionTrue
	if len(open) > 0 || len(f.selects[ref]) == 0 {
		status = metav1.ConditionFalse
	}
	switch {
	case !loaded:
		return metav1.ConditionFalse, "NotAccepted", notAccepted
	case ref.Shadow:
		return metav1.ConditionFalse, "Shadow", "a shadow denies nothing"
	case f.modes.Emergency() && status == metav1.ConditionFalse:
		return status, "EmergencySwitch",
			"the emergency switch (bulkhead mode --all learn) allows all traffic; to lift it: kubectl bulkhead mode --lift"
	case len(f.doubts[ref.Key]) > 0 && status == metav1.ConditionTrue:
		return f.doubt(f.doubts[ref.Key])
	case len(overridden) > 0:
		return status, "ModeOverridden", "modes set by command override the Namespace and the chart values: " +
			apirow.FirstNames(overridden) + "; see bulkhead status"
	case len(open) > 0:
		return status, "ModeNotEnforce", "not in mode enforce: " + apirow.FirstNames(open)
	case len(f.selects[ref]) == 0:
		return status, "NoWorkloads", "it selects no workload"
	}
	return status, "ModeEnforce", "all services that it selects are in mode enforce, as of the last renewal of the Lease " + f.lease
}

// doubt returns the condition of a policy that should be enforced for workloads that are not confirmed.
func (f *facts) doubt(workloads []*identity.Workload) (status metav1.ConditionStatus, reason, message string) {
	for _, w := range workloads {
		if p := f.table.Of(w); p.Status == api.ProtectionNone {
			return metav1.ConditionFalse, "WorkloadWithoutRules", state.RulesKey(w) + " has no rules: " + p.Reason
		}
	}
	return metav1.ConditionUnknown, "NotConfirmed", state.RulesKey(workloads[0]) + ": " + f.table.Of(workloads[0]).Reason
}
