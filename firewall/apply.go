package firewall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Apply makes a ruleset active and returns the number of changes, which is zero if nothing was written.
//
// A new table takes effect in one transaction, and later changes take several. Connections that are allowed before and
// after lose no packet.
//
// If permissions are revoked, Apply first records the requests that may still get responses and stops new connections in
// the namespace. It then closes revoked connections, while their resets can still leave, and restricts the guards last.
// A guard that stops filtering is changed first.
//
// After an error Apply may be called again. It then reads the active rules first. If the node's filter for DNS queries
// cannot be written, all other rules still are.
func (ns *Namespace) Apply(want *Ruleset) (int, error) { return ns.ApplyLearned(want, nil) }

// ApplyLearned is [Namespace.Apply] and [Namespace.Learn] as one change, for a policy with other DNS names. The addresses
// gain their new permissions before the rules switch, and lose their old ones afterwards.
func (ns *Namespace) ApplyLearned(want *Ruleset, list []Learned) (int, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.inFlight = ruleset.InFlight{}
	ns.names.Plan(list)
	defer ns.names.Plan(nil)
	want = ns.withoutMissingFeatures(want)
	spec := ruleset.SpecOf(want)

	// A filter that begins to refuse queries precedes the rules, which may open the way to a resolver. Otherwise it follows
	// them, so that they do not wait while the list of another workload is loaded.
	if ruleset.RefusesQueries(spec) && !ruleset.RefusesQueries(ns.queries.spec) {
		if err := errors.Join(ns.ready(), ns.checkInterfaces(want)); err != nil {
			return 0, err
		}
		filtered, filterErr := ns.applyNodeQueries(spec)
		ns.drainFormerFilters()
		n, err := ns.applyTables(want)
		return filtered + n, cmp.Or(err, filterErr)
	}
	n, err := ns.applyTables(want)
	if err != nil {
		return n, err
	}
	filtered, err := ns.applyNodeQueries(spec)
	return n + filtered, err
}

// applyTables makes the workload's own tables active.
func (ns *Namespace) applyTables(want *Ruleset) (int, error) {
	total := 0
	before := ns.applied
	certain := !ns.dirty // the kernel is known to have the rules of before, and no try has failed
	if before != nil && certain && !ns.closed {
		ns.standby.prepare(ns.have, want)
	}
	for try := 1; ; try++ {
		if err := errors.Join(ns.ready(), ns.checkInterfaces(want)); err != nil {
			return total, err
		}
		ns.applied = want
		ns.namesCurrent = ns.namesCurrent && !ns.dirty
		n, err := ns.applySteps(want)
		total += n
		if err == nil {
			if certain {
				ns.keepVerified(before, want)
			}
			ns.syncStandby()
			ns.takenOver = true
			return total, nil
		}
		ns.dirty = true
		certain = false
		ns.standby.invalidate()
		transient := nft.Retry(err) && try < nft.ApplyTries
		outdated := nft.Stale(err) && try == 1 // the next try reads the active rules first
		if !transient && !outdated {
			return total, fmt.Errorf("apply rules: %w", explain(err))
		}
	}
}

// withoutMissingFeatures returns want, compiled again if it uses features that the kernel lacks.
func (ns *Namespace) withoutMissingFeatures(want *Ruleset) *Ruleset {
	spec := ruleset.SpecOf(want)
	lacksQueue := ns.features.noQueue && !spec.NoQueue
	lacksCut := ns.features.noCut && !spec.NoCut
	if (lacksQueue || lacksCut) && spec.Enforces() {
		spec.NoQueue = spec.NoQueue || lacksQueue
		spec.NoCut = spec.NoCut || lacksCut
		return Compile(spec)
	}
	return want
}

// explain adds a suggested fix to errors whose errno does not reveal the cause.
func explain(err error) error {
	switch {
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("%w; it needs CAP_NET_ADMIN, and no other process may own the table", err)
	case errors.Is(err, unix.EOPNOTSUPP):
		return fmt.Errorf("%w; the kernel lacks a feature that this table uses; see bulkhead doctor", err)
	}
	return err
}

// applySteps applies want, through intermediate rulesets if necessary.
func (ns *Namespace) applySteps(want *Ruleset) (int, error) {
	total := 0
	if ns.dirty {
		if err := ns.read(ns.union(want)); err != nil {
			return 0, err
		}
	}
	ns.readSpec(want)
	steps, switchAt := ruleset.StepsTo(ns.have, want)
	for i, step := range steps {
		if i == switchAt {
			if err := ns.widenNames(); err != nil {
				return total, err
			}
		}
		n, err := ns.applyOnce(step)
		total += n
		if err != nil {
			return total, err
		}
		ns.have = ns.asLoaded(step)
		ns.dirty = false
		if i == switchAt {
			if err := ns.narrowNames(); err != nil {
				return total, err
			}
		}
	}
	return total, nil
}

// applyOnce applies one step and returns the number of changes. The kind of change decides the order of its phases.
func (ns *Namespace) applyOnce(want *Ruleset) (int, error) {
	if ns.dirty {
		if err := ns.read(ns.union(want)); err != nil {
			return 0, err
		}
	}
	want = ns.asLoaded(want)
	changes := ns.withNames(Diff(ns.have, want))
	var revocation ruleset.Revocation
	if !ruleset.OnlyLayoutDiffers(ns.have, want) {
		revocation = ruleset.RevokedBy(changes)
	}
	revocation.All = revocation.All || ns.pendingRevocation
	revokes := ruleset.SpecOf(want).Mode == policy.Enforce && revocation.Any()
	if len(changes) == 0 && !revokes {
		return 0, nil
	}
	ns.pendingRevocation = ns.pendingRevocation || revokes
	rules, guards := ruleset.InPhases(changes)
	var err error
	switch {
	case len(ns.have.Tables) == 0 && ns.unconnected() && !ns.standby.covers(want.Tables[0]):
		err = ns.commitInitial(changes)
	case ruleset.Loosens(ns.have, want):
		err = ns.commitAll(guards.More, guards.Rules, rules.More, rules.Rules, rules.Less, guards.Less)
		if err == nil && revokes {
			err = ns.revoke(want.Tables, revocation)
		}
	case revokes:
		err = ns.tighten(want, rules.Combined(), guards, revocation)
	default:
		err = ns.commitAll(guards.More, rules.More, rules.Rules, rules.Less, guards.Rules, guards.Less)
		if err == nil && ruleset.SpecOf(want).Mode == policy.AlertMode {
			// Flush the cache so that newly denied flows alert immediately.
			err = ns.commit(clearUDPCache(want.Tables[:1], revocation))
		}
	}
	if err != nil {
		return 0, err
	}
	ns.pendingRevocation = false
	return len(changes), nil
}

// tighten applies a change that revokes permissions; see [Namespace.Apply] for the order.
func (ns *Namespace) tighten(want *Ruleset, rules, guards ruleset.Phases, revocation ruleset.Revocation) error {
	spec := ruleset.SpecOf(want)
	ingress := sync.OnceValue(func() *ruleset.SidePermissions { return ruleset.NewSidePermissions(ruleset.SpecOf(want).Sides.Ingress) })
	remember, restore := recordExactRequests(ingress, guards.Less)
	if err := ns.commitAll(append(guards.More, remember...), rules.More); err != nil {
		return err
	}
	restricting := slices.Concat(rules.Rules, rules.Less)
	seeds, err := ns.seeds(spec, ingress, restricting)
	if err != nil {
		return err
	}
	if err := ns.cutUnguarded(revocation); err != nil {
		return err
	}
	cover, uncover, err := ns.coverListeners(ingress, restricting)
	if err != nil {
		return err
	}
	if err := ns.commitSeeded(slices.Concat(rules.Rules, cover), seeds, rules.Less); err != nil {
		return err
	}

	// The namespace records a connection only at its SYN, and only under the new rules. One that opened between the
	// listing of the seeds and the commit would never get a response. A guard records before its rules change.
	if seeds, err = ns.seeds(spec, ingress, restricting); err != nil {
		return err
	}
	if err := ns.commitSeeded(uncover, seeds, nil); err != nil {
		return err
	}
	if err := ns.revoke(want.Tables[:1], revocation); err != nil {
		return err
	}

	if seeds, err = ns.seeds(spec, ingress, slices.Concat(guards.Rules, guards.Less)); err != nil {
		return err
	}
	if err := ns.commitSeeded(guards.Rules, seeds, append(guards.Less, restore...)); err != nil {
		return err
	}
	return ns.deleteRevokedRecords(want.Tables[1:], ruleset.SpecOf(ns.applied), revocation)
}

// cutUnguarded closes the revoked connections of a workload without a guard. That precedes the restriction of its rules,
// which would drop the resets.
func (ns *Namespace) cutUnguarded(revocation ruleset.Revocation) (err error) {
	if spec := ruleset.SpecOf(ns.applied); !ruleset.IsGuarded(spec) {
		_, err = ns.cut(context.Background(), spec, revocation)
	}
	return err
}

// revoke closes or blocks revoked connections and deletes their records from the reply sets. In every step of a change,
// the state at its end decides which those are.
func (ns *Namespace) revoke(tables []*Table, revocation ruleset.Revocation) error {
	spec := ruleset.SpecOf(ns.applied)
	if _, err := ns.cut(context.Background(), spec, revocation); err != nil {
		return err
	}
	if err := ns.block(spec, tables, revocation); err != nil {
		return err
	}
	return ns.deleteRevokedRecords(tables, spec, revocation)
}

// union returns the tables of want and the active tables that want lacks.
func (ns *Namespace) union(want *Ruleset) *Ruleset {
	out := &Ruleset{Tables: slices.Clip(want.Tables)}
	if ns.have == nil {
		return out
	}
	for _, t := range ns.have.Tables {
		if ruleset.FindTable(want, t) == nil {
			out.Tables = append(out.Tables, t)
		}
	}
	return out
}

// Compile is like the function [Compile], but reuses the ruleset that was applied last. ns may be nil.
func (ns *Namespace) Compile(spec Spec) *Ruleset {
	if ns == nil {
		return Compile(spec)
	}
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return ruleset.Next(ns.applied, spec)
}

// readSpec recovers the spec of rules that were read from the kernel after a restart, which [ruleset.StepsTo] needs to
// order changes of denials.
func (ns *Namespace) readSpec(want *Ruleset) {
	have := ns.have
	if have == nil || ruleset.SpecOf(have).Mode != 0 || ruleset.SpecOf(want).Mode != policy.Enforce {
		return
	}
	ruleset.RecoverSpec(have, ruleset.FindTable(have, ns.ownTable()), want)
}

// ActiveSides returns the policy that the namespace applies, or open sides if it is in another mode. Before the first
// Apply it is reconstructed from the kernel's sets, and has only entries and denials, without rule names.
func (ns *Namespace) ActiveSides(mode policy.Mode) policy.Sides {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ruleset.SpecOf(ns.have).Mode == mode {
		return ruleset.SpecOf(ns.have).Sides
	}
	t := ruleset.FindTable(ns.have, ns.ownTable())
	if t == nil { // older kernels delete the table when both the daemon and the socket holder have stopped
		t = ns.standby.copyOf(ns.ownTable())
	}
	if t == nil || t.Foreign != "" {
		return policy.Sides{}
	}
	tableAlerts := t.Chain("in4_alert") != nil || t.Chain("out4_alert") != nil
	wantsAlerts := mode == policy.AlertMode
	if tableAlerts != wantsAlerts {
		return policy.Sides{}
	}
	return policy.Sides{
		Egress:  ruleset.ReadSide(t, policy.Egress, policy.Side{}),
		Ingress: ruleset.ReadSide(t, policy.Ingress, policy.Side{}),
	}
}
