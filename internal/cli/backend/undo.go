package backend

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// reversal is the part of a plan that only an undo has.
type reversal struct {
	*target
	edits []api.PolicyText
}

// planUndo reverts one change of objects. It returns nil if the undo is about a generation of the daemon.
func (b *Cluster) planUndo(ctx context.Context, r api.ApplyRequest) (*plan, error) {
	t, err := b.findTarget(ctx, r.Change)
	if t == nil {
		return nil, err
	}
	t.Try = func(n uint64) error { return b.tryUndo(ctx, n) }
	t.Namespace = b.options.Scope()
	return b.planReversal(ctx, t, r)
}

// tryUndo returns the error with which the undo of a change of objects would be refused.
func (b *Cluster) tryUndo(ctx context.Context, n uint64) error {
	t, err := b.findTarget(ctx, n)
	if t == nil {
		return cmp.Or(err, policyhistory.Unknown(n))
	}
	p, err := b.planReversal(ctx, t, api.ApplyRequest{Do: api.DoUndo, Change: n})
	if err != nil {
		return err
	}
	edits, err := b.edits(ctx, p)
	if err != nil {
		return err
	}
	_, err = b.check(ctx, edits)
	return err
}

func (b *Cluster) planReversal(ctx context.Context, t *target, r api.ApplyRequest) (*plan, error) {
	p := &plan{undo: &reversal{target: t}, warnings: t.Promotions()}

	names, changes, err := b.revertedPolicies(ctx, t)
	if err != nil {
		return nil, err
	}
	for i, name := range names {
		live, err := b.find(ctx, name)
		if err != nil {
			return nil, err
		}
		current := live.version()
		text, err := t.RevertPolicy(changes[i], current)
		switch {
		case err != nil:
			return nil, err
		case text == current:
			continue
		case text == "":
			p.deletes = append(p.deletes, live)
		default:
			o, err := decode(text)
			if err != nil || o.name() != name || o.GroupVersionKind().Group != kinds[o.Kind].group {
				return nil, api.Errorf(api.Internal, "change %s: the earlier version of %s is damaged; nothing was changed",
					command.ChangeName(t.Number), describe(name))
			}
			p.puts = append(p.puts, generated(o))
			switch tool := managedBy(edit{before: o, after: o}); {
			case tool == "":
			case live == nil:
				p.warnings = append(p.warnings, fmt.Sprintf("%s was applied by %s; if its source no longer has it, restore it there too", describe(name), tool))
			case t.entry.Cause == state.SourceKubernetes:
				p.warnings = append(p.warnings, revertInSource(describe(name), tool))
			}
		}
		p.undo.edits = append(p.undo.edits, api.PolicyText{PolicyName: name, Before: current, After: text})
	}
	if err := b.revertReplaced(ctx, p, t.entry.Replaced); err != nil {
		return nil, err
	}
	return p, b.planUndoOfModes(ctx, p, r)
}

// revertInSource is the warning for undoing a change that may have come from the source of a tool.
func revertInSource(object, tool string) string {
	return fmt.Sprintf("%s is applied by %s; if the change came from its source, revert it there too; "+
		"a label or an annotation that this undo restores stays until you remove it with kubectl", object, tool)
}

// revertedPolicies returns the objects that have a part of a change, each with that part.
func (b *Cluster) revertedPolicies(ctx context.Context, t *target) (names []api.PolicyName, changes []policyhistory.PolicyChange, err error) {
	for _, x := range t.entry.Policies {
		names = append(names, x.PolicyName)
	}
	moved := t.Moved(func(ref state.PolicyRef) string {
		live, findErr := b.find(ctx, api.PolicyName(ref.Key))
		err = cmp.Or(err, findErr)
		return live.version()
	})
	for _, c := range moved {
		ref, _ := state.ParsePolicyRef(c.Slot) // Moved has parsed it
		names = append(names, api.PolicyName(ref.Key))
	}
	return names, slices.Concat(t.Changes, moved), err
}

func (b *Cluster) planUndoOfModes(ctx context.Context, p *plan, r api.ApplyRequest) error {
	t := p.undo.target
	namespaces := map[string]*object{}
	for i, x := range t.entry.Modes {
		live, known := namespaces[x.Namespace]
		if !known {
			var err error
			if live, err = b.get(ctx, namespaceObject(x.Namespace)); err != nil {
				return err
			}
			namespaces[x.Namespace] = live
		}
		if live == nil { // the mode was deleted with its Namespace
			continue
		}
		current := kube.ModeLabels(live.Labels, live.Annotations)[x.Service]
		if err := t.CheckMode(t.Modes[i], policyhistory.LabelMode(current)); err != nil {
			return err
		}
		p.labels = append(p.labels, api.ModeLabel{Namespace: x.Namespace, Service: x.Service, Mode: x.Before})

		tool := gitops.Applier((*gitops.Object)(live))
		warning := revertInSource(live.String(), tool)
		mayComeFromSource := tool != "" && t.entry.Cause == state.SourceKubernetes
		if mayComeFromSource && x.Before != "" && !slices.Contains(p.warnings, warning) {
			p.warnings = append(p.warnings, warning)
		}
	}

	// Modes set by command return, unless that would replace a later one, such as the emergency switch.
	services := slices.Sorted(maps.Keys(t.entry.Overrides))
	later, err := b.modesByCommand(ctx, services)
	for _, service := range slices.Sorted(maps.Keys(later)) {
		if later[service] != t.entry.Overrides[service] {
			return api.Errorf(api.Conflict, "change %s conflicts with a later command that set the mode of %s to %s; "+
				"nothing was changed; see: kubectl bulkhead policy history", command.ChangeName(t.Number), service, later[service])
		}
	}
	if len(services) > 0 && r.ConfirmWithin != "" {
		return api.Errorf(api.BadRequest, "change %s removed modes that the nodes store; undo it without --confirm-within",
			command.ChangeName(t.Number))
	}
	for _, service := range services {
		p.warnings = append(p.warnings, fmt.Sprintf("%s gets back the mode %s that a command had set, which the preview omits",
			service, t.entry.Overrides[service]))
	}
	return err
}

// writeUndo is writeChange for an undo. It also restores the modes that the daemons stored, and withdraws decisions.
func (b *Cluster) writeUndo(ctx context.Context, r api.ApplyRequest, p *plan, edits []edit) (done written, err error) {
	for _, e := range edits {
		stale := func(x api.PolicyText) bool {
			return x.PolicyName == e.object().name() && x.Before != e.before.version()
		}
		if slices.ContainsFunc(p.undo.edits, stale) {
			return done, api.Errorf(api.Conflict, "%s was changed by another client in the meantime; nothing was changed", e.object())
		}
	}

	// Exemptions return first, because the restored objects might otherwise be enforced for a moment.
	exemptions := maps.Clone(p.undo.entry.Overrides)
	maps.DeleteFunc(exemptions, func(_, mode string) bool { return mode == policy.Enforce.String() })
	var first written
	if err := b.setByCommand(ctx, exemptions, &first); err != nil {
		return done, err
	}
	if done, err = b.writeChange(ctx, r, p, edits); err != nil {
		return done, err
	}
	done.generations = append(done.generations, first.generations...)
	if len(exemptions) < len(p.undo.entry.Overrides) {
		if err := b.setByCommand(ctx, p.undo.entry.Overrides, &done); err != nil {
			return done, withSuffix(err, "; the objects are restored, but not the modes set by command; run the command again")
		}
	}

	if err := b.withdraw(ctx, p.undo.Number); err != nil {
		done.warnings = append(done.warnings, err.Error())
	}
	return done, nil
}

// withdraw reports a reverted change to a daemon. Daemons notice the rules that are gone, but not that a change of
// decisions alone is. A team cannot reach them, and records no decisions.
func (b *Cluster) withdraw(ctx context.Context, change uint64) error {
	_, err := b.daemon.Decide(ctx, api.ReviewRequest{Decision: api.DecisionWithdraw, Change: change})
	if err != nil && !b.IsTeam() {
		return fmt.Errorf("the review decisions of the change may still apply: %w", err)
	}
	return nil
}

// setByCommand gives services modes that the daemons store. That of all services sorts first, as it replaces the others.
func (b *Cluster) setByCommand(ctx context.Context, modes map[string]string, done *written) error {
	for _, service := range slices.Sorted(maps.Keys(modes)) {
		if service != allServices && modes[service] == modes[allServices] {
			continue
		}
		result, err := b.daemon.Apply(ctx, api.ApplyRequest{Mode: modes[service], Services: []string{service}})
		if err != nil {
			return err
		}
		done.generations = append(done.generations, generationOf(result)...)
	}
	return nil
}
