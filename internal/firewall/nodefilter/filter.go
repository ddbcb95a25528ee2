package nodefilter

import (
	"errors"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Filter manages the node's tables for all local workloads. It is safe for concurrent use.
//
// After an error the Filter keeps the requested rules, and [Filter.Start] and [Filter.Read] retry writing them.
// Meanwhile [Filter.Refusal] returns the error for each workload that needs them.
type Filter struct {
	mu         sync.Mutex
	kernel     kernel
	workloads  workloads
	masquerade masquerade
	backends   keyedTable[netip.Addr] // the table for Service backends, keyed by client address
	published  keyedTable[slot]
	groups     groups
	own        keyedTable[ownKey] // the table for the node's own clients
	containers containers
	noNATAt    uint32 // the last generation of the node's ruleset that was found to have no NAT chain; zero if unknown

	refusals atomic.Pointer[map[string]error] // by workload; nil while the kernel has every table
}

// Config describes the node's namespace.
type Config struct {
	Socket     *nft.Socket // the Filter closes it
	TableFlags uint32
	NoReject   bool // the kernel lacks the reject expression
}

// New returns a Filter. It changes nothing in the kernel.
func New(cfg Config) *Filter {
	return &Filter{
		kernel:    kernel{cfg.Socket, cfg.TableFlags},
		workloads: newWorkloads(),
		groups:    newGroups(!cfg.NoReject),
		backends:  newKeyedTable[netip.Addr]("filter Service backends", backendTable(!cfg.NoReject)),
		published: newKeyedTable[slot]("filter published ports", publishedTable(!cfg.NoReject)),

		own:        newKeyedTable[ownKey]("filter the node's own clients", ownClientsTable(!cfg.NoReject)),
		containers: containers{keyedTable: newKeyedTable[netip.Addr]("filter host-network containers", containersTable(!cfg.NoReject))},
	}
}

// Inherit takes over the rules that a previous daemon left, except those for masqueraded clients. Call it first.
func (f *Filter) Inherit() error {
	f.mu.Lock()
	defer f.unlock()
	// A holder that has not responded yet may still own the table. The next flush retries, and reports an error.
	f.groups.lost = f.groups.inherit(f.kernel) != nil
	return errors.Join(f.backends.inherit(f.kernel, firstAddr), f.published.inherit(f.kernel, slotOf),
		f.own.inherit(f.kernel, ownKeyOf), f.containers.inherit(f.kernel, containersKeyOf))
}

// Start activates the table for masqueraded clients, or restores it if it was lost. Until then [Filter.PutIngress] only
// records their policies, and the table of a previous daemon stays in effect.
func (f *Filter) Start() error {
	f.mu.Lock()
	defer f.unlock()
	if m := &f.masquerade; m.layout != nil && !f.kernel.Lost(m.layout.table, f.kernel.flags) {
		return nil
	}
	if err := f.masquerade.start(f.kernel, f.workloads.byID); err != nil {
		return err
	}
	return f.masquerade.release(f.kernel, f.workloads.claimed)
}

// PutIngress sets the ingress policy of a workload. It returns when the kernel applies it.
func (f *Filter) PutIngress(id string, in Ingress) error {
	return f.update(func() {
		w := f.workloads.get(id)
		before := w.ingress
		changedAddrs := f.workloads.setIngress(w, in)
		f.updateClaimants(w, changedAddrs)
		if !slices.Equal(before.Published, in.Published) || !slices.Equal(before.linkLocals(), in.linkLocals()) {
			f.refreshOwnClients(in.Addrs(), before.linkLocals(), in.linkLocals())
		}
		f.republish(before.Published, in.Published)
	})
}

// PutEgress sets the rules for the Service backends of a workload to the union of the given ones.
func (f *Filter) PutEgress(id string, rules ...Egress) error {
	f.mu.Lock()
	defer f.unlock()
	clients := f.workloads.setEgress(f.workloads.get(id), rules)
	f.refreshBackends(clients)
	return f.backends.flush(f.kernel)
}

// Remove removes all rules of a workload. Its addresses and ports return to any older workload that claims them.
func (f *Filter) Remove(id string) error {
	denialsErr := f.PutDenials(id, nil, nil)
	updateErr := f.update(func() {
		w := f.workloads.get(id)
		before := w.ingress
		clients := f.workloads.setEgress(w, nil)
		f.refreshBackends(clients)
		changedAddrs := f.workloads.setIngress(w, Ingress{})
		f.updateClaimants(w, changedAddrs)
		f.refreshOwnClients(before.linkLocals())
		delete(f.workloads.byID, id)
		f.republish(before.Published)
	})
	return errors.Join(denialsErr, updateErr)
}

// updateClaimants updates the rules of a workload, and of the others that claim one of the changed addresses.
func (f *Filter) updateClaimants(w *workload, changed []netip.Addr) {
	affected := []*workload{w}
	for _, a := range changed {
		affected = append(affected, f.workloads.claims[a]...)
	}
	// An address must leave the table before its next owner adds it.
	for _, o := range affected {
		isNew := func(a netip.Addr) bool { return !slices.Contains(o.addrs, a) }
		kept := slices.DeleteFunc(f.workloads.owned(o), isNew)
		if len(kept) < len(o.addrs) {
			f.masquerade.put(o, kept)
		}
	}
	for _, o := range affected {
		f.masquerade.put(o, f.workloads.owned(o))
	}
	f.refreshBackends(changed)
	f.refreshOwnClients(changed)
}

// update runs change under the lock and commits the result. Concurrent updates share transactions, because the kernel
// walks the chains of all guards on every transaction.
func (f *Filter) update(change func()) error {
	f.mu.Lock()
	change()
	err := errors.Join(f.backends.flush(f.kernel), f.published.flush(f.kernel), f.flushOwnClients())
	planned := f.masquerade.pending
	f.unlock()
	if planned == nil {
		return err
	}
	runtime.Gosched() // lets concurrent updates add their plans
	f.mu.Lock()
	defer f.unlock()
	if f.masquerade.pending == planned { // otherwise another update has committed the plans
		err = errors.Join(err, f.masquerade.release(f.kernel, f.workloads.claimed))
	}
	return errors.Join(err, planned.err)
}

// DropInheritedEgress removes the previous daemon's rules for the Service backends of the matching clients.
func (f *Filter) DropInheritedEgress(match func(client netip.Addr) bool) error {
	f.mu.Lock()
	defer f.unlock()
	f.backends.dropInherited(match)
	return f.backends.flush(f.kernel)
}

// Prune removes the inherited rules of workloads that no longer exist. keep reports whether an address may still belong
// to a local workload, and must not call the Filter. If keepPorts is true, the inherited rules for published ports are
// kept.
func (f *Filter) Prune(keep func(netip.Addr) bool, keepPorts bool) error {
	f.mu.Lock()
	defer f.unlock()
	gone := func(a netip.Addr) bool { return !keep(a) }
	f.backends.dropInherited(gone)
	f.published.dropInherited(func(slot) bool { return !keepPorts })
	f.pruneOwnClients(keep, keepPorts)
	_ = errors.Join(f.backends.flush(f.kernel), f.published.flush(f.kernel), f.flushOwnClients()) // Read retries, and reports it
	return errors.Join(f.groups.release(f.kernel, gone),
		f.masquerade.release(f.kernel, func(a netip.Addr) bool { return f.workloads.claimed(a) || gone(a) }))
}

// Close releases the tables. They stay active.
func (f *Filter) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.kernel.Close()
}
