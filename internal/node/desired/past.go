package desired

import (
	"fmt"
	"maps"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// past is the state after a former generation, as far as it differs from the present one.
type past struct {
	policies map[store.PolicyRef]*store.PolicyState // nil: there was none
	own      map[identity.Service]*policy.Mode
	standard **policy.Mode // nil: as now
}

// takeBack reverts one generation.
func (o *past) takeBack(g *store.Generation) error {
	for _, c := range g.Changes {
		s, err := store.ParsePolicyRef(c.Slot)
		if err != nil {
			return fmt.Errorf("history, generation %d: %w", g.Number, err)
		}
		o.policies[s] = c.Before
	}
	for _, m := range g.Modes {
		if m.Service == AllServices {
			o.standard = &m.Before
			continue
		}
		s, err := identity.ParseService(m.Service)
		if err != nil {
			return fmt.Errorf("history, generation %d: %w", g.Number, err)
		}
		o.own[s] = m.Before
	}
	return nil
}

// stateAfter reverts all generations after n, newest first.
func (st *State) stateAfter(n uint64) (*past, error) {
	out := &past{policies: map[store.PolicyRef]*store.PolicyState{}, own: map[identity.Service]*policy.Mode{}}
	oldest := st.Snapshot().Generation + 1
	var bad error
	err := st.store.Generations(func(g store.Generation) bool {
		if g.Number <= n {
			return false
		}
		oldest = g.Number
		bad = out.takeBack(&g)
		return bad == nil
	})
	switch {
	case err != nil:
		return nil, err
	case bad != nil:
		return nil, bad
	case n > st.Snapshot().Generation:
		return nil, api.Errorf(api.NotFound, "generation %d: the newest is %d; bulkhead policy history lists them", n, st.Snapshot().Generation)
	case oldest > n+1:
		return nil, api.Errorf(api.NotFound, "generation %d is not kept any more; the oldest to go back to is %d", n, oldest-1)
	}
	return out, nil
}

// formerState is the desired state at an earlier time.
type formerState struct {
	Generation uint64
	Rules      *Policies
	Modes      *Modes
	Notes      []string // what is not known any more
}

// StateAt reconstructs the desired state at a time from the history.
func (st *State) StateAt(at time.Time) (*formerState, error) {
	out := &formerState{Generation: st.Snapshot().Generation}
	kept, oldest := out.Generation == 0, at
	err := st.store.Generations(func(g store.Generation) bool {
		kept = !g.Time.After(at) || g.Number == 1
		if g.Time.After(at) {
			out.Generation, oldest = g.Number-1, g.Time
			return true
		}
		out.Generation = g.Number
		return false
	})
	if err != nil {
		return nil, err
	}
	if !kept {
		out.Notes = append(out.Notes, fmt.Sprintf("policies from before %s are no longer stored; using the oldest available, generation %d",
			oldest.UTC().Format(time.RFC3339), out.Generation))
	}
	was, err := st.stateAfter(out.Generation)
	if err != nil {
		return nil, err
	}
	p := st.newPlan("")
	left, err := st.restorePast(p, was)
	if err != nil {
		return nil, err
	}
	out.Notes = append(out.Notes, left...)
	later := 0
	for _, h := range p.Wanted {
		if h.From == store.SourceKubernetes && h.Applied.After(at) {
			later++
		}
	}
	if later > 0 {
		out.Notes = append(out.Notes, fmt.Sprintf("%d Kubernetes policies were added or changed since then; using their current versions", later))
	}
	if err := p.finish(); err != nil {
		return nil, err
	}
	out.Modes = p.Modes
	out.Rules, err = p.After.At(at)
	return out, err
}

// applyTo returns a copy of m with the modes of the earlier state.
func (o *past) applyTo(m *Modes) *Modes {
	edits := map[identity.Service]*policy.Mode{}
	maps.Copy(edits, o.own)
	if o.standard != nil {
		edits[state.All] = *o.standard
	}
	return m.Edit(edits)
}
