package firewall

import (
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
// A new table is created in one transaction, and later changes take several. Connections that are allowed before and
// after lose no packet. If permissions are revoked, Apply first records the requests that may still get responses and
// stops new connections in the namespace. It then closes revoked connections, while their resets can still leave, and
// restricts the guards last. A guard that stops filtering is changed first.
//
// After an error Apply may be called again. It then reads the active rules first.
func (ns *Namespace) Apply(want *Ruleset) (int, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if spec, f := ruleset.SpecOf(want), &ns.features; (f.noQueue && !spec.NoQueue || f.noCut && !spec.NoCut) && spec.Enforces() {
		spec.NoQueue = spec.NoQueue || f.noQueue
		spec.NoCut = spec.NoCut || f.noCut
		want = Compile(spec)
	}
	total := 0
	before := ns.applied
	certain := !ns.dirty
	if before != nil && certain && !ns.closed {
		ns.standby.prepare(ns.have, want)
	}
	for try := 1; ; try++ {
		if err := errors.Join(ns.ready(), ns.checkInterfaces(want)); err != nil {
			return total, err
		}
		ns.applied = want
		ns.namesCurrent = ns.namesCurrent && ruleset.AllowsNames(ruleset.SpecOf(want)) && !ns.dirty
		n, err := ns.applySteps(want)
		total += n
		if err == nil && ruleset.AllowsNames(ruleset.SpecOf(want)) && !ns.namesCurrent {
			err = ns.refillNames()
		}
		if err == nil {
			if certain {
				ns.keepVerified(before, want)
			}
			ns.syncStandby()
			return total, nil
		}
		ns.dirty = true
		certain = false
		ns.standby.invalidate()
		if nft.Retry(err) && try < nft.ApplyTries || nft.Stale(err) && try == 1 {
			continue
		}
		return total, fmt.Errorf("apply rules: %w", explain(err))
	}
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
	for _, step := range ruleset.StepsTo(ns.have, want) {
		n, err := ns.applyOnce(step)
		total += n
		if err != nil {
			return total, err
		}
		ns.have = ns.asLoaded(step)
		ns.dirty = false
	}
	return total, nil
}

func (ns *Namespace) applyOnce(want *Ruleset) (int, error) {
	if ns.dirty {
		if err := ns.read(ns.union(want)); err != nil {
			return 0, err
		}
	}
	want = ns.asLoaded(want)
	changes := ns.withNames(Diff(ns.have, want))
	revocation := ruleset.RevokedBy(changes)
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
			err = ns.revoke(ruleset.SpecOf(want), want.Tables, revocation)
		}
	case revokes:
		err = ns.tighten(want, rules, guards, revocation)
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
	ingress := sync.OnceValue(func() *ruleset.SidePermissions { return ruleset.NewSidePermissions(spec.Sides.Ingress) })
	remember, restore := recordExactRequests(ingress, guards.Less)
	if err := ns.commitAll(append(guards.More, remember...), rules.More); err != nil {
		return err
	}
	seeds, err := ns.seeds(spec, ingress, slices.Concat(rules.Rules, rules.Less))
	if err != nil {
		return err
	}
	// Without a guard, the new rules in the namespace would drop the resets of revoked connections.
	if !ruleset.IsGuarded(spec) {
		if _, err := ns.cut(context.Background(), spec, revocation); err != nil {
			return err
		}
	}
	if err := ns.commitSeeded(rules.Rules, seeds, rules.Less); err != nil {
		return err
	}
	if err := ns.revoke(spec, want.Tables[:1], revocation); err != nil {
		return err
	}
	if seeds, err = ns.seeds(spec, ingress, slices.Concat(guards.Rules, guards.Less)); err != nil {
		return err
	}
	if err := ns.commitSeeded(guards.Rules, seeds, append(guards.Less, restore...)); err != nil {
		return err
	}
	return ns.deleteRevokedRecords(want.Tables[1:], spec, revocation)
}

// revoke closes or blocks revoked connections and deletes their records from the reply sets.
func (ns *Namespace) revoke(spec Spec, tables []*Table, revocation ruleset.Revocation) error {
	if _, err := ns.cut(context.Background(), spec, revocation); err != nil {
		return err
	}
	if err := ns.block(spec, tables, revocation); err != nil {
		return err
	}
	return ns.deleteRevokedRecords(tables, spec, revocation)
}

// commitAll commits one list of changes after the other.
func (ns *Namespace) commitAll(steps ...[]Change) error {
	for _, step := range steps {
		if err := ns.commit(step); err != nil {
			return err
		}
	}
	return nil
}

// commitSeeded commits changes together with seeds, the initial elements of the reply sets, and then commits rest. If
// traffic has already filled those sets, the seeds are recorded by port only.
func (ns *Namespace) commitSeeded(changes, seeds, rest []Change) error {
	err := ns.commit(slices.Concat(changes, seeds))
	if errors.Is(err, unix.ENFILE) {
		err = ns.commit(slices.Concat(changes, byPort(seeds)))
	}
	if err != nil {
		return err
	}
	return ns.commit(rest)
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

// commit applies changes, in one transaction for each network namespace. Large deletions from interval sets follow
// separately.
func (ns *Namespace) commit(changes []Change) error {
	for _, p := range []Place{AtNode, InWorkload} {
		if !slices.ContainsFunc(changes, func(c Change) bool { return c.Table.Place == p }) {
			continue
		}
		if err := ns.commitAt(p, changes); err != nil {
			return err
		}
	}
	return nil
}

// commitAt commits the changes for one network namespace and mirrors them to the standby copies.
func (ns *Namespace) commitAt(p Place, changes []Change) error {
	send := func(changes []Change) error {
		rest, bulk := nft.SplitBulk(p, changes)
		b := ns.transaction(p, rest)
		defer b.Empty()
		if err := ns.socket(p).Commit(b); err != nil {
			return err
		}
		return ns.socket(p).CommitBulk(bulk)
	}
	if p == AtNode {
		return send(changes)
	}
	if state := ns.standby.inherit(changes); len(state) > 0 && send(slices.Concat(changes, state)) == nil {
		return nil
	}
	if err := send(changes); err != nil {
		return err
	}
	ns.standby.mirror(changes)
	return nil
}

// commitInitial creates the first tables of a workload that has no connections. Their order does not matter, so both
// namespaces are written concurrently.
func (ns *Namespace) commitInitial(changes []Change) error {
	inside := ns.transaction(InWorkload, changes)
	guards := ns.transaction(AtNode, changes)
	defer inside.Empty()
	defer guards.Empty()
	done := make(chan error, 1)
	go func() { done <- ns.nodeSock.Commit(guards) }()
	err := ns.workloadSock.Commit(inside)
	return errors.Join(err, <-done)
}

// transaction encodes the changes for one network namespace. The batch is reused, and the caller must empty it after
// the commit.
func (ns *Namespace) transaction(p Place, changes []Change) *nft.Batch {
	if ns.batches[p] == nil {
		ns.batches[p] = ns.features.batch()
	}
	b := ns.batches[p]
	for _, c := range changes {
		if c.Table.Place == p {
			nft.EncodeChange(c, b, ns.features.flags(p))
		}
	}
	return b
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
	if t == nil || t.Foreign != "" || (t.Chain("in4_alert") != nil || t.Chain("out4_alert") != nil) != (mode == policy.AlertMode) {
		return policy.Sides{}
	}
	return policy.Sides{Egress: ruleset.ReadSide(t, policy.Egress, policy.Side{}), Ingress: ruleset.ReadSide(t, policy.Ingress, policy.Side{})}
}
