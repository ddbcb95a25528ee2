package desired

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Causes of a generation.
const (
	CauseApply    = "apply"
	causeDelete   = "delete"
	causePromote  = "promote"
	CauseEvidence = "promoted on evidence"
	causeRollback = "rollback"
	causeRefused  = "not wanted"
	causeDeadline = "not confirmed"
	CauseMode     = "mode"
	causeLift     = "emergency switch lifted"
	CauseFiles    = "policyDir"
)

// Limits of caller text in the history.
const (
	maxFileNames = 20   // of a generation's files
	maxFileName  = 4096 // bytes; PATH_MAX of linux/limits.h
	MaxMessage   = 1000 // bytes
)

// Plan is a change of policies and modes in progress. Callers edit Wanted and Modes; finish then computes the
// difference.
type Plan struct {
	Cause   string
	Message string
	files   []string      // as the caller named them
	confirm time.Duration // 0: nobody has to confirm it
	Remote  bool          // other nodes wrote it
	who     string        // of them

	Before      *Policies
	Wanted      map[store.PolicyRef]Policy // what is wanted
	fresh       []policy.Policy            // what the request brought
	AutoPromote map[store.PolicyRef]uint64 // shadows that are to be applied by themselves on so many connections
	ModesBefore *Modes
	Modes       *Modes               // wanted
	Relabeled   []string             // namespaces whose mode label or annotations change
	Orders      map[gossip.ID][]byte // documents that say a removal or a mode, by the replicated key that keeps them

	Began           time.Time
	Planned, Stored time.Time // steps of enact
	At              time.Time // of the rules: began, unless the clock was set back
	After           *Policies // from finish on
	committed       uint64    // its generation, once it is stored
	Result          api.ApplyResult
	Change          store.Change
	Diff            []state.PolicyChange
	Records         []gossip.Record // replicated keys that it is, for the cluster

	modeWrites []write // see draft

	overridden func() map[store.PolicyRef]policy.Policy // see Hooks
}

// newPlan returns a plan that changes nothing. The caller holds the change lock until it is applied.
func (st *State) newPlan(cause string) *Plan {
	now := st.current.Load()
	p := &Plan{Cause: cause, Before: now.Policies, ModesBefore: now.Modes, Began: time.Now(), At: st.ExpiryNow()}
	p.Wanted, p.Modes = maps.Clone(p.Before.ByRef), p.ModesBefore
	p.overridden = st.hooks.Overridden
	p.Result = api.ApplyResult{Created: []string{}, Changed: []string{}, Unchanged: []string{}, Removed: []string{}}
	return p
}

// finish computes the difference from the current state and the store transaction. It fails if the policies are
// invalid together.
func (p *Plan) finish() (err error) {
	p.handOver()
	if p.After, p.Diff, err = p.Before.With(p.Wanted, p.At); err != nil {
		return err
	}
	if len(p.Diff) > 0 {
		p.Result.Warnings = append(p.Result.Warnings, p.After.NewGroupWarnings(p.Before)...)
	}
	c := &p.Change
	c.Put = map[string]store.Policy{}
	if c.Evidence == nil {
		c.Evidence = map[string]*store.Evidence{}
	}
	changes := make([]store.PolicyChange, 0, len(p.Diff))
	c.Texts = map[store.Hash]string{}
	for _, x := range p.Diff {
		p.note(x)
		if x.Shadow {
			c.Evidence[x.StoreKey()] = nil // what was seen of another text says nothing of this one
		}
		if x = localChange(x); x.IsOf(store.SourceKubernetes) {
			continue // the API server has them, and its own history
		}
		stored := store.PolicyChange{Slot: x.StoreKey(), Before: stateOf(x.Before), After: stateOf(x.After)}
		changes = append(changes, stored)
		if x.Before != nil && x.Before.From == store.SourceAPI {
			c.Texts[stored.Before.Text] = x.Before.Text
		}
		switch {
		case x.After != nil && x.After.From == store.SourceAPI:
			c.Put[x.StoreKey()] = store.Policy{File: x.After.Source, Text: x.After.Text, Applied: x.After.Applied}
		case x.Before != nil && x.Before.From == store.SourceAPI:
			c.Delete = append(c.Delete, x.StoreKey())
		}
	}
	modes := p.diffModes()
	if len(changes)+len(modes) > 0 {
		c.Generation = &store.Generation{Time: p.At, Cause: p.Cause, Message: p.Message, Files: p.files, Changes: changes, Modes: modes}
	}
	return nil
}

// note adds one change to the result.
func (p *Plan) note(x state.PolicyChange) {
	switch {
	case x.Before == nil:
		p.Result.Created = append(p.Result.Created, x.String())
	case x.After == nil:
		p.Result.Removed = append(p.Result.Removed, x.String())
	default:
		p.Result.Changed = append(p.Result.Changed, x.String())
	}
}

func stateOf(h *Policy) *store.PolicyState {
	if h == nil {
		return nil
	}
	return &store.PolicyState{Text: store.HashOf(h.Text), From: h.From, File: h.Source}
}

// Unisolated lists the services that lose their last isolating policy in a direction, which no learned edge would
// show. enforced are those in enforce mode.
func (st *State) Unisolated(p *Plan) (warnings, enforced []string) {
	if !slices.ContainsFunc(p.Diff, func(x state.PolicyChange) bool { return x.Before != nil && !x.Shadow }) {
		return nil, nil
	}
	for _, w := range st.index.View().Workloads {
		for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
			if len(p.Before.Set.Selecting(w, dir)) == 0 || len(p.After.Set.Selecting(w, dir)) > 0 {
				continue
			}
			side := fmt.Sprintf("%s of %s", dir, w.Service)
			text := side + " is no longer isolated: all traffic passes unless a policy denies it"
			if slices.Contains(warnings, text) || len(warnings) >= MaxWarnings {
				continue
			}
			warnings = append(warnings, text)
			if p.ModesBefore.Of(w.Service) == policy.Enforce {
				enforced = append(enforced, side)
			}
		}
	}
	return warnings, enforced
}

// diffModes adds changed modes to the transaction. The result lists only services whose effective mode changes.
func (p *Plan) diffModes() []store.ModeChange {
	var out []store.ModeChange
	p.Change.Modes = map[string]*policy.Mode{}
	for _, c := range state.DiffModes(p.ModesBefore, p.Modes) {
		if c.Service == state.All {
			p.Change.DefaultMode = &c.After
		} else {
			p.Change.Modes[c.Key()] = c.After
		}
		out = append(out, store.ModeChange{Service: c.Key(), Before: c.Before, After: c.After})
	}
	p.Result.Modes = state.DescribeModes(p.ModesBefore, p.Modes)
	return out
}
