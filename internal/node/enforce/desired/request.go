package desired

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// planRequest computes the plan of a request. It takes no lock.
func (st *State) planRequest(r api.ApplyRequest, o change.Options) (p *Plan, err error) {
	if err := change.Check(&r, o.Preview); err != nil {
		return nil, err
	}
	switch r.Do {
	case api.DoRollback:
		p, err = st.planRollback(r)
	case api.DoUndo:
		p, err = st.planUndo(r, o)
	case api.DoLift:
		p, err = st.planLift()
	case api.DoMerge:
		p, err = st.planMerge(r)
	case api.DoPromote:
		p, err = st.planPromote(r, o)
	case api.DoApply:
		p, err = st.planApply(r, o)
	default: // a deletion
		p = st.newPlan(causeDelete)
		r.Names = p.deleteUnreadable(r.Names)
		if len(r.Names)+len(r.Files) > 0 {
			err = p.Request(&r, o)
		}
	}
	if err != nil {
		return nil, err
	}
	if len(p.Reverted) > 0 && p.Modes.Emergency() && !p.ModesBefore.Emergency() {
		p.Result.Warnings = append(p.Result.Warnings, switchReturns)
		p.Result.Emergency = true
	}
	p.Message = r.Message
	p.requested = true
	p.decides = p.decides || change.Decides(&r) || r.Do == api.DoUndo
	for _, f := range r.Files[:min(len(r.Files), maxFileNames)] {
		p.files = append(p.files, f.Name)
	}
	if p.confirm, err = change.ConfirmWithin(&r); err != nil {
		return nil, err
	}
	if err := p.finish(); err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	if p.Exhausts != nil && (!o.Preview || o.Probe) && r.Do != api.DoLift { // lifting the switch restores what was accepted before
		return nil, api.Errorf(api.BadRequest, "%v; nothing was changed", p.Exhausts)
	}
	if err := st.checkExpiries(p); err != nil && len(p.Reverted) == 0 {
		return nil, err
	}
	if len(r.Edits) > 0 {
		p.Result.Warnings = append(p.Result.Warnings, st.pending.Warnings(&p.Plan, st.policyHistory())...)
	}
	if r.Do == api.DoMerge {
		return p, nil // its records were verified when they arrived
	}
	rules := st.Signing
	if o.Preview {
		rules.onUnsigned = nil // nothing is accepted yet
	}
	return p, rules.allow(p)
}

// PlanOptions returns the options with which this node plans changes.
func (st *State) PlanOptions() *change.Options {
	services := func() (map[identity.Service]bool, []*identity.Remembered) { return st.Services(), st.index.Services() }
	return &change.Options{Services: services, SignedModes: st.Signing.refuses()}
}

// planApply plans the policies, modes and signed orders of a request.
func (st *State) planApply(r api.ApplyRequest, o change.Options) (p *Plan, err error) {
	var orders []order
	if r.Files, orders, err = extractOrders(r.Files); err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	p = st.newPlan(CauseApply)
	if err := p.Request(&r, o); err != nil {
		return nil, err
	}
	if len(r.Files) > 0 && len(p.Given)+len(orders) == 0 {
		var names []string
		for _, f := range r.Files {
			names = append(names, f.Name)
		}
		return nil, api.Errorf(api.BadRequest, "%s: no policy in it; nothing was changed", apirow.FirstNames(names))
	}
	if len(p.Given) == 0 && r.Mode != "" {
		p.Cause = CauseMode
	}
	given := map[state.PolicyRef]bool{}
	for i := range p.Given {
		given[state.PolicyRefOf(&p.Given[i])] = true
	}
	for _, order := range orders {
		if s, err := identity.ParseService(serviceOfMode(&order.Order)); order.Kind == sign.KindMode && err == nil {
			p.WarnUnknownServices(&o, order.at+": ", s)
		}
	}
	return p, p.applyOrders(orders, given)
}

// planPromote replaces active policies with their shadows. Unless r.Now is set the evidence must support it; with
// r.After the promotion waits for it.
func (st *State) planPromote(r api.ApplyRequest, o change.Options) (*Plan, error) {
	p := st.newPlan(causePromote)
	if err := p.Request(&r, o); err != nil || r.Now {
		return p, err
	}
	var shadows []state.PolicyRef // those that the promotion removes
	for _, ref := range p.Before.Refs() {
		if _, stays := p.Wanted[ref]; !stays {
			shadows = append(shadows, ref)
		}
	}
	evidence, missing, err := st.hooks.CheckPromotion(p.Before, shadows, r.After)
	if err != nil || r.After == 0 {
		return p, err
	}
	// No policy changes yet: the shadows are promoted when they have enough evidence.
	p = st.newPlan(causePromote)
	p.AutoPromote = map[state.PolicyRef]uint64{}
	p.Change.Evidence = map[string]*store.Evidence{}
	p.Result.Missing = missing
	for ref, e := range evidence {
		e.After = r.After
		p.AutoPromote[ref] = r.After
		p.Change.Evidence[ref.StoreKey()] = e
	}
	return p, nil
}

// DryRun returns the plan of an API request without applying it, and without waiting for a change in progress. Unlike
// Apply, it accepts changes to objects of the Kubernetes API, which it prunes only in namespace, if that is set.
func (st *State) DryRun(r api.ApplyRequest, namespace string) (*Plan, error) {
	o := st.PlanOptions()
	o.Preview = true
	if r.Kubernetes {
		o.Prune = change.InNamespace(namespace)
	}
	return st.planRequest(r, *o)
}

// Services returns the services that run, have run, are in the inventory or the graph, or have their own mode.
func (st *State) Services() map[identity.Service]bool {
	out := map[identity.Service]bool{}
	for _, w := range st.index.View().Workloads {
		out[w.Service] = true
	}
	for _, r := range st.index.Services() {
		out[r.Service()] = true
	}
	for _, s := range st.Snapshot().Modes.Named() {
		if !state.IsMembership(s) && s.Name != "" {
			out[s] = true
		}
	}
	for _, e := range st.hooks.Edges() {
		for _, end := range []flow.End{e.Client, e.Server} {
			if end.Kind == identity.Pod {
				out[end.Service] = true
			}
		}
	}
	return out
}
