package change

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// estimateCopies warns if the plan adds many copies of large AddressGroups, and sets Exhausts if they are too many.
func (p *Plan) estimateCopies() {
	after := *p.base
	after.Policies = p.After
	after.Modes = p.Modes
	now, enforced := after.MostCopies(p.NodeSees)
	if enforced.N < state.NotableCopies {
		return
	}
	was, wasEnforced := p.base.MostCopies(p.NodeSees)
	switch {
	case now.N > state.MaxCopies && now.N > was.N:
		p.Exhausts = fmt.Errorf("the change would exhaust a node: %s", now)
		p.Result.Warnings = append(p.Result.Warnings, "the change will be refused: "+now.String())
	case enforced.N > wasEnforced.N || now.N > was.N:
		p.Result.Warnings = append(p.Result.Warnings, "in mode enforce, "+enforced.String())
	}
}
