package desired

import (
	"errors"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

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
		out.Since, out.Who = m.Switch.Since, m.Switch.Who
	} else if _, on, err := st.beforeEmergency(); err == nil && on != nil {
		out.Since, out.Who = on.Time, on.Who
	}
	return out
}

// beforeEmergency returns the generation that turned the emergency switch on and the modes before it. The generation is
// nil if the history no longer has it.
func (st *State) beforeEmergency() (was *past, on *store.Generation, err error) {
	was = &past{own: map[identity.Service]*policy.Mode{}}
	var bad error
	err = st.store.Generations(func(g store.Generation) bool {
		bad = was.takeBack(&store.Generation{Number: g.Number, Modes: g.Modes})
		if was.standard != nil {
			on = &g
		}
		return on == nil && bad == nil
	})
	return was, on, errors.Join(err, bad)
}

// planLift turns the emergency switch off. Earlier releases removed the modes instead of covering them; their switch is
// lifted with the history.
func (st *State) planLift() (*Plan, error) {
	p := st.newPlan(causeLift)
	if !p.Modes.Emergency() {
		p.Result.Warnings = append(p.Result.Warnings, "the emergency switch is not on; nothing was changed")
		return p, nil
	}
	if p.Modes = p.Modes.Lifted(); !p.Modes.Emergency() {
		return p, nil
	}
	was, on, err := st.beforeEmergency()
	if err != nil {
		return nil, err
	}
	if on == nil {
		was = &past{standard: new(*policy.Mode)}
		p.Result.Warnings = append(p.Result.Warnings, "the history no longer has the modes that commands set before the emergency switch; only declared modes apply")
	} else if on.Cause == CauseCluster {
		p.Result.Warnings = append(p.Result.Warnings, fmt.Sprintf(
			"an earlier release turned the switch on, on %s; modes that were set while this node was down are not restored, so check them: bulkhead mode", on.Who))
	}
	for s := range p.Modes.Own {
		delete(was.own, s)
	}
	p.Modes = was.applyTo(p.Modes)
	return p, nil
}
