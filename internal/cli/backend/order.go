package backend

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/sequence"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Kubernetes has no transaction across objects, so the daemons enforce each state between the writes of a change. A
// preview has a safe order for them, from package sequence. This file turns that order into steps.

// step is one write. All nodes receive the steps of a stage before the next stage begins.
type step struct {
	edit
	stage int
}

// planOrder sets the order of a plan, and reports the gaps that no preview has shown.
func (b *Cluster) planOrder(ctx context.Context, p *plan, edits []edit) {
	if len(edits) < 2 || !slices.ContainsFunc(edits, edit.isOfPolicy) {
		p.order = nil
		return
	}
	if p.order == nil {
		ctx, cancel := context.WithTimeout(ctx, settleTime)
		defer cancel()
		preview, _ := b.previewPlan(ctx, p) // objects must also be writable while no daemon answers
		p.order = preview.Order
	}
	if p.order == nil {
		p.order = orderWithoutCluster(edits)
	}

	shown := b.previewed.Swap(nil)
	for _, gap := range p.order.Gaps {
		if shown == nil || !slices.Contains(shown.Gaps, gap) {
			b.options.Warn("%s", gap)
		}
	}
}

// orderWithoutCluster orders edits if the daemons are down or older, or a team writes to several namespaces. It knows
// neither the pods nor the other policies, and assumes that everything is enforced.
func orderWithoutCluster(edits []edit) *api.WriteOrder {
	before, after := map[state.PolicyRef]state.Policy{}, map[state.PolicyRef]state.Policy{}
	add := func(to map[state.PolicyRef]state.Policy, o *object) {
		if p, _, usable := policy.ParseClosed("", []byte(o.version())); o != nil && usable {
			to[state.PolicyRefOf(&p)] = state.Policy{Policy: p, From: state.SourceKubernetes}
		}
	}
	for _, e := range edits {
		if e.isOfPolicy() {
			add(before, e.before)
			add(after, e.after)
		}
	}

	now, index := time.Now(), identity.NewIndex("")
	policies, err := state.NewPolicies(before, now)
	if err == nil {
		modes := state.NewModes(state.Config{Default: policy.Enforce}, index)
		p := change.New((&state.State{View: index.View()}).With(policies, modes), now)
		p.Wanted = after
		if err = p.Finish(); err == nil {
			order, _ := sequence.Of(&p, index.View())
			return order
		}
	}
	return &api.WriteOrder{Gaps: []string{"the objects are written in no particular order: " + err.Error()}}
}

// stepsOf arranges edits in an order, which may be nil. Of the edits that it omits, modes that cannot begin to enforce
// come first. Policies, such as shadows, follow the ordered ones, and the other modes come last.
func stepsOf(edits []edit, order *api.WriteOrder) (steps []step) {
	if order == nil {
		for _, e := range edits {
			steps = append(steps, step{edit: e})
		}
		return steps
	}
	byName := map[api.PolicyName]edit{}
	for _, e := range edits {
		byName[e.object().name()] = e
	}

	finished := map[edit]bool{}
	stage := 0
	for _, w := range order.Writes {
		e, planned := byName[w.Object]
		if !planned || finished[e] {
			continue
		}
		stage = w.Stage
		if w.Interim == nil {
			finished[e] = true
			steps = append(steps, step{e, stage})
		} else if o := interim(w, byName); o != nil {
			steps = append(steps, step{edit{e.before, o}, stage})
		}
	}

	var first, last []step
	for _, e := range edits {
		switch {
		case finished[e]:
		case e.isOfPolicy():
			steps = append(steps, step{e, stage})
		case beginsToEnforce(e):
			last = append(last, step{e, stage + 1})
		default:
			first = append(first, step{e, -1})
		}
	}
	return slices.Concat(first, steps, last)
}

// interim builds an intermediate version. It returns nil if the edits lack the version that it is based on.
func interim(w api.ObjectWrite, edits map[api.PolicyName]edit) (out *object) {
	var specs []map[string]any
	for i, source := range w.Interim.Sources {
		o := edits[source.Policy].after
		if source.Before {
			o = edits[source.Policy].before
		}
		if o == nil {
			continue
		}
		if i == 0 && source.Policy == w.Object {
			out = o.clone()
		}
		specs = append(specs, o.Spec)
	}

	if out != nil {
		out.Spec = sequence.InterimSpec(out.Kind, specs, w.Interim.Isolates)
	}
	return out
}

// netEdits returns the edits that some steps amount to, without intermediate versions.
func netEdits(steps []step) (edits []edit) {
	index := map[api.PolicyName]int{}
	for _, s := range steps {
		if i, repeated := index[s.object().name()]; repeated {
			edits[i].after = s.after
			continue
		}
		index[s.object().name()] = len(edits)
		edits = append(edits, s.edit)
	}
	return edits
}
