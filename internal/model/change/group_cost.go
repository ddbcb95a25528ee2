package change

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// estimateCopies warns if the plan makes a node hold many more copies of large AddressGroups. It sets Exhausts if they
// exceed the limit. The limit applies under the planned modes; the warning gives the cost if every service enforced.
func (p *Plan) estimateCopies() {
	after := *p.base
	after.Policies = p.After
	after.Modes = p.Modes
	most, enforced := after.MostCopies(p.NodeSees)
	if enforced.N < state.NotableCopies {
		return
	}
	mostBefore, enforcedBefore := p.base.MostCopies(p.NodeSees)
	switch {
	case most.N > state.MaxCopies && most.N > mostBefore.N:
		p.Exhausts = fmt.Errorf("the change would exhaust a node: %s", most)
		p.Result.Warnings = append(p.Result.Warnings, "the change will be refused: "+most.String())
	case enforced.N > enforcedBefore.N || most.N > mostBefore.N:
		p.Result.Warnings = append(p.Result.Warnings, "in mode enforce, "+enforced.String())
	}
}
