package desired

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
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
	CauseFiles    = "policyDir"
)

// maxFileNames limits the file names of a generation in the history.
const maxFileNames = 20

// Plan is a change of this node's state, with what is needed to store and replicate it.
type Plan struct {
	change.Plan
	Cause   string
	reverts bool // it restores an earlier state
	Message string
	files   []string      // as the caller named them
	confirm time.Duration // 0: no confirmation is required
	Remote  bool          // other nodes wrote it
	who     string        // the names of those nodes

	Automatic bool // a response to an alert, which never overrides the emergency switch

	AutoPromote map[store.PolicyRef]uint64 // shadows to promote automatically, with the required number of connections
	Orders      map[gossip.ID][]byte       // signed removals and modes, by replicated key

	Began           time.Time
	Planned, Stored time.Time // set by commitAndApply
	committed       uint64    // its generation, once it is stored
	Change          store.Change
	Records         []gossip.Record // the writes that replicate the plan

	modeWrites []write // see draft
	unreadable []state.Unreadable

	overridden func() map[store.PolicyRef]policy.Policy // see Hooks
}

// newPlan returns a plan that changes nothing. A caller that applies it holds the change lock until then.
func (st *State) newPlan(cause string) *Plan {
	p := &Plan{Plan: change.New(st.Snapshot(), st.ExpiryNow()), Cause: cause, Began: time.Now(), overridden: st.hooks.Overridden,
		unreadable: st.current.Load().Unreadable}
	p.NodeSees = st.hooks.NodeSees
	return p
}

// finish computes the difference from the current state and the store transaction. It fails if the policies are
// invalid together.
func (p *Plan) finish() (err error) {
	p.handOver()
	if err := p.Finish(); err != nil {
		return err
	}
	c := &p.Change
	c.Put = map[string]store.Policy{}
	if c.Evidence == nil {
		c.Evidence = map[string]*store.Evidence{}
	}
	changes := make([]store.PolicyChange, 0, len(p.Diff))
	c.Texts = map[store.Hash]string{}
	for _, x := range p.Diff {
		if x.Shadow {
			c.Evidence[x.StoreKey()] = nil // evidence applies only to the text for which it was collected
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
		c.Generation = &store.Generation{Time: p.At, Cause: p.Cause, Reverts: p.reverts, Message: p.Message,
			Files: p.files, Changes: changes, Modes: modes}
	}
	dropped, _ := partition(p.unreadable, p.replaces)
	p.After, err = p.After.WithoutStandIns(dropped)
	return err
}

func stateOf(h *Policy) *store.PolicyState {
	if h == nil {
		return nil
	}
	return &store.PolicyState{Text: store.HashOf(h.Text), From: h.From, File: h.Source}
}

// diffModes adds changed modes to the transaction.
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
	return out
}
