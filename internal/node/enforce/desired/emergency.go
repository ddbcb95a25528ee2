package desired

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// switchReturns is the warning of an undo or a rollback that reverts the end of the emergency switch.
const switchReturns = "this turns the emergency switch on again, which allows all traffic; to lift it: bulkhead mode --lift"

// EmergencyRow describes the emergency switch, or returns nil if it is off.
func (st *State) EmergencyRow() *api.Emergency {
	m := st.Snapshot().Modes
	if !m.Emergency() {
		return nil
	}
	out := &api.Emergency{}
	for s, mode := range m.Own {
		if mode != policy.Learn && !state.IsMembership(s) {
			out.Exceptions++
		}
	}
	if m.Switch != nil {
		out.Since = m.Switch.Since
		out.Who = m.Switch.Who
	} else if on, _ := st.switchGeneration(); on != nil {
		out.Since = on.Time
		out.Who = on.Who
	}
	return out
}

// liftedModes caches the result of [state.Modes.Lifted], which copies all settings.
type liftedModes struct{ of, lifted *Modes }

// ModesWithoutSwitch returns the modes that would apply without the emergency switch. They decide what is learned as
// normal, because the switch is no decision to learn.
func (st *State) ModesWithoutSwitch() *Modes {
	m := st.current.Load().Modes
	if m.Switch == nil {
		return m
	}
	cached := st.lifted.Load()
	if cached == nil || cached.of != m {
		cached = &liftedModes{m, m.Lifted()}
		st.lifted.Store(cached)
	}
	return cached.lifted
}

// switchGeneration returns the generation that turned the emergency switch on, or nil if the policy history no longer has it.
func (st *State) switchGeneration() (*store.Generation, error) {
	return st.policyHistory().Latest(func(g *store.Generation) bool {
		return slices.ContainsFunc(g.Modes, func(m store.ModeChange) bool { return m.Service == AllServices })
	})
}

// planLift turns the emergency switch off, which uncovers the modes that were set before it. The switch of an earlier
// release deleted those modes, so in that case they are restored from the policy history.
func (st *State) planLift() (*Plan, error) {
	p := st.newPlan(causeLift)
	if !p.Modes.Emergency() {
		p.Result.Warnings = append(p.Result.Warnings, "the emergency switch is not on; nothing was changed")
		return p, nil
	}
	p.Result.Warnings = append(p.Result.Warnings, outlastingWarnings(p)...)
	p.Modes = p.Modes.Lifted()
	if !p.Modes.Emergency() {
		return p, nil
	}
	// The switch is still on, so it is one of an earlier release.
	modes, err := st.modesBeforeSwitch(p)
	if err != nil {
		return nil, err
	}
	for s := range p.Modes.Own {
		delete(modes, s.String()) // a mode that was set after the switch stays
	}
	_, err = st.policyHistory().Restore(&p.Plan, &policyhistory.Past{Modes: modes})
	return p, err
}

// outlastingWarnings names the services that do not return to their modes, because a command set others under the switch.
func outlastingWarnings(p *Plan) []string {
	if p.Modes.Switch == nil {
		return nil
	}
	words := directory.WordsOf(p.Base().View)
	var names []string
	for _, s := range resolve.SortedServices(p.Modes.Own) {
		mode := p.Modes.Own[s]
		if covered, isSet := p.Modes.Switch.Covered[s]; !state.IsMembership(s) && (!isSet || covered != mode) {
			names = append(names, fmt.Sprintf("%s (%s)", words.Service(s), mode))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"modes that were set under the switch stay: " + apirow.FirstNames(names) + "; see: bulkhead mode"}
}

// modesBeforeSwitch reads the modes from before the switch in the policy history. It adds warnings to p if some may be missing.
func (st *State) modesBeforeSwitch(p *Plan) (map[string]*policy.Mode, error) {
	switched, _ := st.switchGeneration() // a policy history that cannot be read must not keep the switch on
	if switched == nil {
		p.Result.Warnings = append(p.Result.Warnings,
			"the history no longer has the modes that commands set before the emergency switch; only declared modes apply")
		return map[string]*policy.Mode{AllServices: nil}, nil
	}
	past, err := st.policyHistory().After(switched.Number - 1)
	if err != nil {
		return nil, err
	}
	if switched.Cause == CauseCluster {
		p.Result.Warnings = append(p.Result.Warnings, fmt.Sprintf("an earlier release turned the switch on, on %s; "+
			"modes that were set while this node was down are not restored, so check them: bulkhead mode", switched.Who))
	}
	return past.Modes, nil
}
