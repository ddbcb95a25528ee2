package backend

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// recorded locates the entry of a change. It is zero if there is none.
type recorded struct {
	journal string // its namespace
	number  uint64
}

// record writes the entry of a change that has been made, and adds the command that undoes it to the result. A failure
// is only a warning, because the change is active.
func (b *Cluster) record(ctx context.Context, r api.ApplyRequest, p *plan, done written, result *api.ApplyResult) recorded {
	e := entryOf(r, done)
	e.Undoes = result.Undone
	if len(e.Policies)+len(e.Modes)+len(e.Overrides)+len(e.Replaced) == 0 && !change.Decides(&r) && e.Undoes == 0 {
		return recorded{}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTime)
	defer cancel()
	e.Who = b.kube.User(ctx)
	e.Scope = b.options.Scope()
	e.Time = time.Now()

	// An undo compares this time with those of the daemon's generations, whose clock may be ahead.
	if newest, _ := b.daemon.History(ctx, 1); len(newest) > 0 && newest[0].Time.After(e.Time) {
		e.Time = newest[0].Time
	}
	add := func(j *journal) {
		e.Number = uint64(e.Time.UnixMilli())
		if len(j.entries) > 0 {
			e.Number = max(e.Number, j.entries[0].Number+1)
		}
		e.Number = j.withUnusedName(e.Number)
		j.entries = slices.Insert(j.entries, 0, e)
	}

	namespace := policyhistory.CentralJournal
	if p.undo != nil {
		namespace = p.undo.journal
	}
	err := b.updateJournal(ctx, namespace, add)
	if own := cmp.Or(append(e.Namespaces(), b.ownJournal())...); api.HasCode(err, api.Denied) && e.IsValidIn(own) {
		namespace = own
		err = b.updateJournal(ctx, namespace, add)
	}
	if err != nil {
		result.Warnings = append(result.Warnings, "the change is not recorded, so an undo needs its number from "+
			"kubectl bulkhead policy history: "+err.Error())
		return recorded{}
	}

	undo := command.UndoByNumber(e.Number)
	if namespace != policyhistory.CentralJournal {
		undo = undo.In(namespace)
	}
	result.Change = e.Number
	result.Undo = undo.String()
	return recorded{namespace, e.Number}
}

// entryOf returns the content of the entry of a change.
func entryOf(r api.ApplyRequest, done written) policyhistory.Entry {
	e := policyhistory.Entry{
		Began: done.began, Cause: cmp.Or(r.Do, "apply"), Message: r.Message, Overrides: done.overrides, Generations: done.generations,
	}
	if steps := slices.Concat(done.first, done.last); len(steps) > len(done.edits()) {
		for _, s := range steps {
			if s.isOfPolicy() {
				e.Steps = append(e.Steps, api.PolicyText{PolicyName: s.object().name(), Before: s.before.version(), After: s.after.version()})
			}
		}
	}
	for _, x := range done.edits() {
		o := x.object()
		if o.Kind != "Namespace" {
			e.Policies = append(e.Policies, api.PolicyText{PolicyName: o.name(), Before: x.before.version(), After: x.after.version()})
			continue
		}
		e.Replaced = append(e.Replaced, replacedEdits(x)...)
		changes := labelChanges(x)
		for _, service := range slices.Sorted(maps.Keys(changes)) {
			label := api.ModeLabel{Namespace: o.Name, Service: service, Mode: changes[service].after}
			e.Modes = append(e.Modes, api.ModeEdit{ModeLabel: label, Before: changes[service].before})
		}
	}
	return e
}

// version returns a policy as text that depends only on its content, or "" if o is nil.
func (o *object) version() string {
	if o == nil {
		return ""
	}
	m := o.manifest()
	delete(m.Annotations, changeCause) // every change replaces it, so it would always conflict
	text, _ := yaml.Marshal(m)         // it was decoded from JSON
	return string(text)
}

// recordDecline notes that a change was rolled back for lack of confirmation, so that an undo skips it.
func (b *Cluster) recordDecline(ctx context.Context, at recorded) {
	if at.number == 0 {
		return
	}
	_ = b.withdraw(ctx, at.number) // after an error, the daemons still withdraw the decisions whose rules are gone

	// After an error, an undo of the change merely finds nothing left to revert.
	_ = b.updateJournal(ctx, at.journal, func(j *journal) {
		if i := indexOf(j.entries, at.number); i >= 0 {
			j.entries[i].Declined = true
		}
	})
}

func indexOf(entries []policyhistory.Entry, number uint64) int {
	return slices.IndexFunc(entries, func(e policyhistory.Entry) bool { return e.Number == number })
}

// modesByCommand returns the modes that commands have set for services, which may be all services.
func (b *Cluster) modesByCommand(ctx context.Context, services []string) (map[string]string, error) {
	if len(services) == 0 {
		return nil, nil
	}
	rows, err := b.daemon.Modes(ctx)
	modes := map[string]string{}
	for _, m := range rows {
		m = withoutResponse(m)
		if m.ByCommand && (slices.Contains(services, m.Service) || slices.Contains(services, allServices)) {
			modes[m.Service] = m.Mode
		}
	}
	return modes, err
}
