package desired

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Causes of a generation.
const (
	CauseApply    = "apply"
	causeDelete   = "delete"
	causePromote  = "promote"
	CauseEvidence = "promoted on evidence"
	CauseMode     = "mode"
	causeLift     = "emergency switch lifted"
	causeMerge    = "cluster merge"
	CauseFiles    = "policyDir"
)

// maxFileNames limits the file names of a generation in the policy history.
const maxFileNames = 20

// Plan is a change of this node's state, with what is needed to store and replicate it.
type Plan struct {
	change.Plan
	Cause   string
	Message string
	files   []string      // as the caller named them
	confirm time.Duration // 0: no confirmation is required
	Remote  bool          // other nodes wrote it
	who     string        // the names of those nodes

	Reverted  []policyhistory.Identity // the changes that an undo or a rollback reverts
	Reversal  *api.Reversal            // of an undo
	requested bool                     // by a client of the API
	decides   bool                     // review decisions depend on it, so it is a generation even if it changes nothing else

	AutoPromote map[store.PolicyRef]uint64 // shadows to promote automatically, with the required number of connections
	Orders      map[gossip.ID][]byte       // signed removals and modes, by replicated key

	Began           time.Time
	Planned, Stored time.Time // set by commitAndApply
	committed       uint64    // its generation, once it is stored
	Change          store.Change
	Records         []gossip.Record // the writes that replicate the plan

	modeWrites []write     // the replicated mode keys that the plan changes
	kept       []gossip.ID // see [State.KeptKeys]
	unreadable []state.Unreadable
	merges     map[gossip.ID][]lineage // of the concurrent writes whose merge it is

	overridden func() map[store.PolicyRef]policy.Policy // see Hooks
}

// newPlan returns a plan that changes nothing. A caller that applies it holds the change lock until then.
func (st *State) newPlan(cause string) *Plan {
	p := &Plan{
		Plan:       change.New(st.Snapshot(), st.ExpiryNow()),
		Cause:      cause,
		Began:      time.Now(),
		kept:       st.KeptKeys(),
		overridden: st.hooks.Overridden,
		unreadable: st.current.Load().Unreadable,
	}
	p.NodeSees = st.hooks.NodeSees
	return p
}

// finish computes the difference from the current state and the store transaction. It fails if the policies are
// invalid together.
func (p *Plan) finish() (err error) {
	p.activateOverridden()
	if err := p.Finish(); err != nil {
		return err
	}
	changes := p.diffPolicies()
	modes := p.diffModes()
	if len(changes)+len(modes) > 0 || p.decides {
		p.Change.Generation = &store.Generation{
			Time:    p.At,
			Cause:   p.Cause,
			Reverts: len(p.Reverted) > 0,
			Message: p.Message,
			Files:   p.files,
			Changes: changes,
			Modes:   modes,

			Requested: p.requested,
			Undoes:    p.Result.Undone,
		}
	}
	dropped, _ := partition(p.unreadable, p.replaces)
	p.After, err = p.After.WithoutStandIns(dropped)
	return err
}

// diffPolicies adds changed policies to the transaction, and returns the changes for the policy history.
func (p *Plan) diffPolicies() []store.PolicyChange {
	c := &p.Change
	c.Put = map[string]store.Policy{}
	c.Texts = map[store.Hash]string{}
	if c.Evidence == nil {
		c.Evidence = map[string]*store.Evidence{}
	}
	changes := make([]store.PolicyChange, 0, len(p.Diff))
	for _, diff := range p.Diff {
		key := diff.StoreKey()
		if diff.Shadow {
			c.Evidence[key] = nil // evidence applies only to the text for which it was collected
		}
		diff = localChange(diff)
		if diff.IsOf(store.SourceKubernetes) {
			continue // the API server has them, and the object history has their changes
		}
		stored := store.PolicyChange{Slot: key, Before: stateOf(diff.Before), After: stateOf(diff.After)}
		changes = append(changes, stored)
		if isFromAPI(diff.Before) {
			c.Texts[stored.Before.Text] = diff.Before.Text
		}
		switch {
		case isFromAPI(diff.After):
			c.Put[key] = store.Policy{File: diff.After.Source, Text: diff.After.Text, Applied: diff.After.Applied}
		case isFromAPI(diff.Before):
			c.Delete = append(c.Delete, key)
		}
	}
	return changes
}

// isFromAPI reports whether a policy exists and was applied through the API of the daemon.
func isFromAPI(p *Policy) bool { return p != nil && p.From == store.SourceAPI }

func stateOf(p *Policy) *store.PolicyState {
	if p == nil {
		return nil
	}
	return &store.PolicyState{Text: store.HashOf(p.Text), From: p.From, File: p.Source}
}

// diffModes adds changed modes to the transaction, and returns the changes for the policy history.
func (p *Plan) diffModes() []store.ModeChange {
	var out []store.ModeChange
	p.Change.Modes = map[string]*policy.Mode{}
	for _, c := range state.DiffModes(p.ModesBefore, p.Modes) {
		if c.Service == state.All {
			p.Change.DefaultMode = &c.After
		} else {
			p.Change.Modes[c.Key()] = c.After
		}
		stored := store.ModeChange{Service: c.Key(), Before: c.Before, After: c.After}
		if c.Before == nil && p.Modes.Switch != nil {
			stored.Covered = p.ModesBefore.Underlying(c.Service)
		}
		out = append(out, stored)
	}
	return out
}
