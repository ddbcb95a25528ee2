package firewall

import (
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// ForgetDenials empties the sets of denied connections, so that the next packet of each is logged again.
// No verdict changes.
func (ns *Namespace) ForgetDenials() error {
	return ns.locked(func() error {
		if err := ns.ready(); err != nil {
			return err
		}
		t := ruleset.FindTable(ns.have, ns.ownTable())
		if t == nil {
			return nil
		}

		var changes []Change
		for _, s := range t.Sets {
			if s.Dynamic && nftnames.IsDeniedSet(s.Name) {
				changes = append(changes, Change{Op: FlushSet, Table: t, Name: s.Name, Set: s})
			}
		}
		return ns.commit(changes)
	})
}
