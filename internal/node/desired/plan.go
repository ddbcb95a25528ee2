package desired

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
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
	Diff            []policyRefChange
	Records         []gossip.Record // replicated keys that it is, for the cluster

	overridden func() map[store.PolicyRef]policy.Policy // see Hooks
}

// policyRefChange is one policy before and after; nil is none.
type policyRefChange struct {
	store.PolicyRef
	before, After *Policy
}

// of reports whether the changed policy belongs to a source.
func (x policyRefChange) of(source string) bool {
	return x.After != nil && x.After.From == source || x.After == nil && x.before.From == source
}

// newPlan returns a plan that changes nothing. The caller holds the change lock until it is applied.
func (st *State) newPlan(cause string) *Plan {
	state := st.Snapshot()
	p := &Plan{Cause: cause, Before: state.Policies, ModesBefore: state.Modes, Began: time.Now(), At: st.ExpiryNow()}
	p.Wanted, p.Modes = maps.Clone(p.Before.ByRef), p.ModesBefore
	p.overridden = st.hooks.Overridden
	p.Result = api.ApplyResult{Created: []string{}, Changed: []string{}, Unchanged: []string{}, Removed: []string{}}
	return p
}

// finish computes the difference from the current state and the store transaction. It fails if the policies are
// invalid together.
func (p *Plan) finish() (err error) {
	p.handOver()
	p.Diff = diffPolicyRefs(p.Before.ByRef, p.Wanted)
	p.After = p.Before
	if len(p.Diff) > 0 {
		if p.After, err = p.Before.with(p.Wanted, p.Diff, p.At); err != nil {
			return err
		}
		p.Result.Warnings = append(p.Result.Warnings, p.groupWarnings()...)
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
		if x = x.local(); x.of(store.SourceKubernetes) {
			continue // the API server has them, and its own history
		}
		stored := store.PolicyChange{Slot: x.StoreKey(), Before: stateOf(x.before), After: stateOf(x.After)}
		changes = append(changes, stored)
		if x.before != nil && x.before.From == store.SourceAPI {
			c.Texts[stored.Before.Text] = x.before.Text
		}
		switch {
		case x.After != nil && x.After.From == store.SourceAPI:
			c.Put[x.StoreKey()] = store.Policy{File: x.After.Source, Text: x.After.Text, Applied: x.After.Applied}
		case x.before != nil && x.before.From == store.SourceAPI:
			c.Delete = append(c.Delete, x.StoreKey())
		}
	}
	modes := p.diffModes()
	p.diffModeLabels()
	if len(changes)+len(modes) > 0 {
		c.Generation = &store.Generation{Time: p.At, Cause: p.Cause, Message: p.Message, Files: p.files, Changes: changes, Modes: modes}
	}
	return nil
}

// note adds one change to the result.
func (p *Plan) note(x policyRefChange) {
	switch {
	case x.before == nil:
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

func diffPolicyRefs(before, after map[store.PolicyRef]Policy) []policyRefChange {
	var out []policyRefChange
	for s, b := range before {
		if a, still := after[s]; !still {
			out = append(out, policyRefChange{s, &b, nil})
		} else if !b.same(a) {
			out = append(out, policyRefChange{s, &b, &a})
		}
	}
	for s, a := range after {
		if _, was := before[s]; !was {
			out = append(out, policyRefChange{s, nil, &a})
		}
	}
	slices.SortFunc(out, func(a, b policyRefChange) int { return store.ComparePolicyRefs(a.PolicyRef, b.PolicyRef) })
	return out
}

// diffModes adds changed modes to the transaction. The result lists only services whose effective mode changes.
func (p *Plan) diffModes() []store.ModeChange {
	var out []store.ModeChange
	p.Change.Modes = map[string]*policy.Mode{}
	seen := map[identity.Service]bool{}
	for _, m := range []map[identity.Service]policy.Mode{p.ModesBefore.Own, p.Modes.Own} {
		for s := range m {
			seen[s] = true
		}
	}
	for _, s := range resolve.SortedServices(seen) {
		before, after := p.ModesBefore.OwnOf(s), p.Modes.OwnOf(s)
		if equalModes(before, after) {
			continue
		}
		p.Change.Modes[s.String()] = after
		out = append(out, store.ModeChange{Service: s.String(), Before: before, After: after})
		if was, is := p.ModesBefore.Of(s), p.Modes.Of(s); was != is && !IsMembership(s) {
			p.Result.Modes = append(p.Result.Modes, fmt.Sprintf("%s: %s → %s", s, was, is))
		}
	}
	if before, after := p.ModesBefore.ExplicitDefault(), p.Modes.ExplicitDefault(); !equalModes(before, after) {
		p.Change.DefaultMode = &after
		out = append(out, store.ModeChange{Service: AllServices, Before: before, After: after})
		if p.ModesBefore.Default != p.Modes.Default {
			p.Result.Modes = append(p.Result.Modes, fmt.Sprintf("all other services: %s → %s", p.ModesBefore.Default, p.Modes.Default))
		}
	}
	return out
}

func equalModes(a, b *policy.Mode) bool { return a == b || a != nil && b != nil && *a == *b }

// Unisolated lists the services that lose their last isolating policy in a direction, which no learned edge would
// show. enforced are those in enforce mode.
func (st *State) Unisolated(p *Plan) (warnings, enforced []string) {
	if !slices.ContainsFunc(p.Diff, func(x policyRefChange) bool { return x.before != nil && !x.Shadow }) {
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
