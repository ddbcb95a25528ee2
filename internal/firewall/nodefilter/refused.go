package nodefilter

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Refusal returns why the kernel lacks a table that applies a part of a workload's policy, or nil. It does not wait for a
// transaction.
func (f *Filter) Refusal(id string) error {
	if byID := f.refusals.Load(); byID != nil {
		return (*byID)[id]
	}
	return nil
}

// unlock ends an operation that may have written to the kernel, and publishes the results of [Filter.Refusal].
func (f *Filter) unlock() {
	defer f.mu.Unlock()
	if cmp.Or(f.masquerade.refused, f.published.refused, f.own.refused, f.containers.refused, f.backends.refused, f.groups.refused) == nil {
		f.refusals.Store(nil)
		return
	}

	byID := map[string]error{}
	for id, w := range f.workloads.byID {
		byID[id] = f.refusalOf(w)
	}
	f.refusals.Store(&byID)
}

// refusalOf returns the error of a refused table that has a denial for a workload.
func (f *Filter) refusalOf(w *workload) error {
	addrs := w.ingress.Addrs()
	filtersClients := w.spec.Mode != policy.Learn && ruleset.Filters(w.spec, policy.Ingress)
	closesNode := w.access != nil && w.access.Stops()
	hasBackends := func(r Egress) bool { return len(r.Denied)+len(r.Draining) > 0 }
	reservesPorts := func(a netip.Addr) bool { return len(f.containers.wanted[a]) > 0 }
	usesGroups := func(a netip.Addr) bool { return f.groups.users[a].id == w.id }

	for _, table := range []struct {
		refused error
		needed  bool
	}{
		{f.masquerade.refused, filtersClients},
		{f.published.refused, len(w.ingress.Published) > 0 && (filtersClients || closesNode)},
		{f.own.refused, closesNode},
		{f.containers.refused, closesNode && slices.ContainsFunc(addrs, reservesPorts)},
		{f.backends.refused, slices.ContainsFunc(w.egress, hasBackends)},
		{f.groups.refused, slices.ContainsFunc(addrs, usesGroups)},
	} {
		if table.needed && table.refused != nil {
			return table.refused
		}
	}
	return nil
}
