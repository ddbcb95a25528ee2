package desired

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// JoinConflict is the reason why a node keeps its own version of a policy or mode, which may be none.
//
// Equal names on two hosts may be one application or two, and only the user knows which. A record from before the hosts
// met therefore changes no policy or service that this node already had. Its key is then replicated in neither
// direction, until both versions are equal or the user merges them.
type JoinConflict struct {
	ID   gossip.ID
	Node string // that keeps its version
}

func (c JoinConflict) Error() string {
	return fmt.Sprintf("%s has differed since the hosts joined, so the cluster's version is not active on %s; "+
		"to preview and activate it, run there: bulkhead cluster merge", describeKey(c.ID), c.Node)
}

func describeKey(id gossip.ID) string {
	if ref, err := store.ParsePolicyRef(id.Key); err == nil && id.Class == ClassPolicy {
		return ref.String()
	}
	if id == SwitchID {
		return "the emergency switch"
	}
	return "the mode of " + id.Key
}

// KeptKeys returns the keys that have a [JoinConflict]. The caller must not modify them.
func (st *State) KeptKeys() []gossip.ID { return st.joining.Load().Kept }

func (p *Plan) keeps(id gossip.ID) bool {
	_, found := slices.BinarySearchFunc(p.kept, id, CompareIDs)
	return found
}

// conflicts reports whether a record has a [JoinConflict]. modes are those that the plan has accepted so far.
func (st *State) conflicts(p *Plan, modes map[identity.Service]*policy.Mode, rec gossip.Record) bool {
	if p.keeps(rec.ID()) {
		return !st.agrees(rec)
	}
	j := st.joining.Load()
	beforeMeeting := st.BroughtLater(rec) || j.Alone && rec.Time.Time().Before(j.At)
	if !beforeMeeting || st.agrees(rec) {
		return false
	}

	if rec.Class == ClassPolicy {
		return p.changesPolicyOf(st.workloadsBefore(rec), rec)
	}
	return changesModeOf(st.workloadsBefore(rec), p.Modes.Lifted().Rewrite(modes), rec)
}

// agrees reports whether applying a record would leave the policies and modes of this node as they are.
func (st *State) agrees(rec gossip.Record) bool {
	if rec.Class == ClassMode {
		return st.Reflects(rec)
	}
	ref, err := store.ParsePolicyRef(rec.Key)
	if rec.Class != ClassPolicy || err != nil {
		return true
	}

	text, written := policyOfRecord(rec)
	active, exists := st.current.Load().Policies.ByRef[ref]
	if !exists {
		return !written
	}
	return active.From != store.SourceAPI || written && state.SameText(active.Text, text)
}

// workloadsBefore returns the workloads of the services that this node had before it met the writer of a record.
func (st *State) workloadsBefore(rec gossip.Record) (out []*identity.Workload) {
	if st.cfg.Kubernetes != nil {
		return nil // a name means the same on all nodes
	}
	view := st.index.View()
	had := map[identity.Service]bool{}
	for _, s := range st.joining.Load().Services {
		had[s] = true
		if w := view.StandIn(s); w != nil {
			out = append(out, w)
		}
	}
	for _, w := range view.Workloads {
		if w.Local && (had[w.Service] || st.BroughtLater(rec)) {
			out = append(out, w)
		}
	}
	return out
}

// changesPolicyOf reports whether a record replaces a policy, or adds one that selects any of the workloads.
func (p *Plan) changesPolicyOf(workloads []*identity.Workload, rec gossip.Record) bool {
	ref, _ := store.ParsePolicyRef(rec.Key) // agrees has checked it
	if _, exists := p.Wanted[ref]; exists {
		return true
	}

	parsed, err := state.ParseStored(ref, rec.Key, string(rec.Value))
	if err != nil || ref.Shadow {
		return false // neither changes a verdict
	}
	set, err := policy.NewSet(parsed)
	if err != nil {
		return false
	}
	selects := set.Selector(ref.Key)
	return selects != nil && slices.ContainsFunc(workloads, selects)
}

// changesModeOf reports whether a record changes the mode of any of the workloads.
func changesModeOf(workloads []*identity.Workload, before *Modes, rec gossip.Record) bool {
	setting := map[identity.Service]*policy.Mode{}
	if addModeRecord(setting, rec) != nil {
		return false
	}
	after := before.Rewrite(setting)
	return slices.ContainsFunc(workloads, func(w *identity.Workload) bool {
		return before.Of(w.Service) != after.Of(w.Service)
	})
}

// updateKept adds keys to those with a conflict, and removes those that now agree with the cluster. The caller holds the
// change lock.
func (st *State) updateKept(added ...gossip.ID) {
	next := *st.joining.Load()
	kept := slices.DeleteFunc(slices.Concat(next.Kept, added), func(id gossip.ID) bool {
		rec, known := st.replicated().get(id)
		return known && st.agrees(rec)
	})
	slices.SortFunc(kept, CompareIDs)
	kept = slices.Compact(kept)
	if slices.Equal(kept, next.Kept) {
		return
	}

	next.Kept = kept
	st.joining.Store(&next)
	err := store.PutValue(st.store, store.Joined, &next)
	st.health.WarnIf("cluster conflicts", err != nil, "the conflicts with the cluster are not stored: %v", err)
}

// planMerge replaces the versions that this node keeps with those of the cluster.
func (st *State) planMerge(r api.ApplyRequest) (*Plan, error) {
	if r.ConfirmWithin != "" {
		return nil, api.Errorf(api.BadRequest, "confirmWithin is not valid with merge: its rollback would change all nodes")
	}
	p := st.newPlan(causeMerge)
	if len(p.kept) == 0 {
		p.Result.Warnings = append(p.Result.Warnings, "this node has no conflict with a cluster; nothing was changed")
		return p, nil
	}

	modes := map[identity.Service]*policy.Mode{}
	for _, id := range p.kept {
		if rec, known := st.replicated().get(id); known {
			if err := p.addRecord(modes, rec); err != nil {
				return nil, api.Errorf(api.Conflict, "%v; nothing was changed", err)
			}
		}
	}
	p.Modes, _ = st.replicated().overlay(p.Modes.Rewrite(modes))
	return p, nil
}

// sharedWrites returns the writes of a plan that other nodes receive, and adds a warning for each of the others.
func (p *Plan) sharedWrites() (out []write) {
	for _, w := range p.writes() {
		if !p.keeps(w.ID) {
			out = append(out, w)
		} else if p.Cause != causeMerge {
			p.Result.Warnings = append(p.Result.Warnings,
				describeKey(w.ID)+" was changed only on this node; see: bulkhead cluster merge --help")
		}
	}
	return out
}
