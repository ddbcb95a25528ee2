package firewall

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// InUse returns the peers of the workload's TCP connections in any state but closed, and those of its UDP requests that
// were active within [UDPTimeout].
func (ns *Namespace) InUse() (map[netip.Addr]bool, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil {
		return nil, err
	}
	sockets, err := ns.sockets()
	if err != nil {
		return nil, fmt.Errorf("addresses in use: %w", err)
	}
	out := map[netip.Addr]bool{}
	for _, s := range sockets.Open {
		out[s.Remote.Addr().WithZone("")] = true
	}
	if ns.have == nil {
		return out, nil
	}
	for _, t := range ns.have.Tables {
		for _, name := range []string{"clients4", "clients6"} {
			s := t.Set(name)
			if s == nil {
				continue
			}
			requests, err := ns.dynamicElements(t, s)
			if err != nil {
				return nil, fmt.Errorf("addresses in use: %w", err)
			}
			for _, e := range requests {
				out[ruleset.ReadAccess(s, e).Peer] = true
			}
		}
	}
	return out, nil
}

// Learn allows addresses that were resolved from permitted DNS names. An address without entries is revoked, and its
// connections are closed. When Learn returns, packets to the new addresses pass. Elements whose timeout is already long
// enough are not rewritten.
//
// Before the first Apply, and while policy has no DNS names, the addresses are only recorded.
func (ns *Namespace) Learn(list []Learned) error {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	allowsNames := ns.applied != nil && ruleset.AllowsNames(ruleset.SpecOf(ns.applied))
	if len(list) == 0 && !allowsNames {
		return nil
	}
	if err := ns.ready(); err != nil {
		return err
	}
	defer ns.syncStandby()
	if !allowsNames || ns.dirty {
		ns.names.Update(list, time.Now())
		ns.namesCurrent = false
		return nil // the next Apply writes them
	}

	ns.inFlight = ruleset.InFlight{}
	ns.names.Plan(list)
	defer ns.names.Plan(nil)
	return errors.Join(ns.widenNames(), ns.narrowNames())
}

// Learned returns the addresses that Learn has allowed, sorted.
func (ns *Namespace) Learned() []netip.Addr {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return ns.names.Addrs()
}

// nameTables returns the tables that have sets for addresses learned from DNS.
func nameTables(rs *Ruleset) (guards, inside []*Table) {
	for _, t := range rs.Tables {
		if t.Set(ruleset.NamesSet4) == nil {
			continue
		}
		if ruleset.IsGuardTable(t) {
			guards = append(guards, t)
		} else {
			inside = append(inside, t)
		}
	}
	return guards, inside
}

// widenNames gives the addresses of the planned change their new permissions, in addition to their old ones.
func (ns *Namespace) widenNames() error {
	c := ns.names.Widen(time.Now())
	guards, inside := nameTables(ns.have)
	if ns.namesCurrent {
		return ns.wroteNames(ns.commitAll(dnsgate.InTables(guards, c.More), dnsgate.InTables(inside, c.More),
			dnsgate.InTables(inside, c.Less), dnsgate.InTables(guards, c.Less)))
	}
	if len(inside) > 0 {
		// The contents of the sets are unknown, so there may be no room. narrowNames replaces them in any case.
		guards, inside = nameTables(ns.asLoaded(ns.applied))
		_ = ns.commitAll(ns.names.Fill(guards, false), ns.names.Fill(inside, false))
	}
	return nil
}

// narrowNames completes the planned change: it revokes the old permissions, and closes the connections that needed them.
func (ns *Namespace) narrowNames() error {
	c := ns.names.Narrow(time.Now())
	if !ruleset.AllowsNames(ruleset.SpecOf(ns.applied)) || ns.dirty {
		ns.namesCurrent = false
		return nil
	}
	if ns.namesCurrent {
		err := ns.wroteNames(ns.restrictNames(c.Shrinks, func(tables []*Table) error {
			return ns.commitAll(dnsgate.InTables(tables, c.More), dnsgate.InTables(tables, c.Less))
		}))
		if err != nil || ns.namesCurrent {
			return err
		}
	}

	err := ns.restrictNames(true, func(tables []*Table) error { return ns.commit(ns.names.Fill(tables, true)) })
	ns.namesCurrent = err == nil
	ns.dirty = err != nil
	return err
}

// wroteNames records the result of a change to the DNS name sets. It returns nil if replacing their contents can repair it.
func (ns *Namespace) wroteNames(err error) error {
	ns.namesCurrent = err == nil
	// An element may have expired early, a set may lack room for both old and new elements, or the reply may be lost.
	if err == nil || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENFILE) || nft.Retry(err) {
		return nil
	}
	ns.dirty = true
	return err
}

// restrictNames calls write for the tables in the namespace and then for the guards, so that the resets of revoked
// connections can leave in between.
func (ns *Namespace) restrictNames(revokes bool, write func([]*Table) error) error {
	guards, inside := nameTables(ns.have)
	spec := ruleset.SpecOf(ns.applied)
	if !revokes || spec.Mode != policy.Enforce {
		return errors.Join(write(inside), write(guards))
	}

	all := ruleset.Revocation{All: true}
	if err := ns.cutUnguarded(all); err != nil {
		return err
	}
	if err := write(inside); err != nil {
		return err
	}
	if err := ns.revoke(inside, all); err != nil {
		return err
	}
	if err := write(guards); err != nil {
		return err
	}
	return ns.deleteRevokedRecords(guards, spec, all)
}

// withNames returns the list of changes, followed by changes that fill each DNS name set that the list creates.
func (ns *Namespace) withNames(changes []Change) []Change {
	var tablesWithNewSets []*Table
	for _, c := range changes {
		if c.Op == AddSet && c.Name == ruleset.NamesSet4 {
			tablesWithNewSets = append(tablesWithNewSets, c.Table)
		}
	}
	return append(changes, ns.names.Fill(tablesWithNewSets, false)...)
}

// permissions returns the permissions of a spec, including those for addresses that were learned from DNS.
func (ns *Namespace) permissions(spec Spec) *ruleset.Permissions {
	return ruleset.NewPermissions(spec, ns.names.Entries)
}
