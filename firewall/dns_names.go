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
	c := ns.names.Update(list, time.Now())
	if !allowsNames || ns.dirty {
		ns.namesCurrent = false
		return nil // the next Apply writes them
	}
	if !ns.namesCurrent {
		return ns.refillNames()
	}
	err := ns.changeNames(c)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENFILE) || nft.Retry(err) {
		// An element expired early, the set has no room for both old and new elements, or the kernel's reply was lost.
		return ns.refillNames()
	}
	if err != nil {
		ns.dirty = true
		ns.namesCurrent = false
	}
	return err
}

// Learned returns the addresses that Learn has allowed, sorted.
func (ns *Namespace) Learned() []netip.Addr {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return ns.names.Addrs()
}

// nameTables returns the active tables that have sets for addresses learned from DNS.
func (ns *Namespace) nameTables() (guards, inside []*Table) {
	for _, t := range ns.have.Tables {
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

// changeNames writes changes of the DNS name sets. The guards are extended first and restricted last, so that the resets
// of revoked connections can leave.
func (ns *Namespace) changeNames(c dnsgate.Changes) error {
	guards, inside := ns.nameTables()
	err := ns.commitAll(dnsgate.InTables(guards, c.More), dnsgate.InTables(inside, c.More), dnsgate.InTables(inside, c.Less))
	if err != nil {
		return err
	}
	spec := ruleset.SpecOf(ns.applied)
	revokes := c.Shrinks && spec.Mode == policy.Enforce
	if revokes {
		if err := ns.revoke(spec, inside, ruleset.Revocation{All: true}); err != nil {
			return err
		}
	}
	if err := ns.commit(dnsgate.InTables(guards, c.Less)); err != nil {
		return err
	}
	if !revokes {
		return nil
	}
	return ns.deleteRevokedRecords(guards, spec, ruleset.Revocation{All: true})
}

// refillNames replaces the contents of the DNS name sets, in one transaction per network namespace.
func (ns *Namespace) refillNames() error {
	guards, inside := ns.nameTables()
	err := ns.commitAll(ns.names.Fill(guards, true), ns.names.Fill(inside, true))
	ns.namesCurrent = err == nil
	if err != nil {
		ns.dirty = true
		return err
	}
	if spec := ruleset.SpecOf(ns.applied); spec.Mode == policy.Enforce {
		return ns.revoke(spec, ns.asLoaded(ns.applied).Tables, ruleset.Revocation{All: true})
	}
	return nil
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
