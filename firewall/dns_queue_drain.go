package firewall

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// drainQueue empties the queue of DNS responses if changes remove a hook in the namespace, because the kernel then drops
// all of its queued packets (nf_queue_nf_hook_drop). Further responses pass unread until resume is called.
//
// It does nothing if names stay enforced: a client repeats a query whose response is lost, but would be denied the
// addresses of an unread one. The first Apply is the exception, if responses have passed unread until then.
func (ns *Namespace) drainQueue(changes []Change) (resume func()) {
	removesHook := func(c Change) bool {
		return c.Table.Place == InWorkload && (c.Op == DeleteTable || c.Op == DeleteChain && c.Chain.Hook != nil)
	}
	if ns.applied == nil || ns.answers == nil || !slices.ContainsFunc(changes, removesHook) {
		return func() {}
	}
	spec := ruleset.SpecOf(ns.applied)
	trip, reset := ruleset.BypassQueue(ruleset.FindTable(ns.have, ns.ownTable()))
	mustRead := spec.Mode == policy.Enforce && ruleset.AllowsNames(spec) && (ns.takenOver || spec.AnswersClosed)
	if trip == nil || mustRead || ns.commit(trip) != nil {
		return func() {}
	}

	dnsgate.ReleaseWaiting(ns.answers)     // the reader itself may be waiting for this change
	return func() { _ = ns.commit(reset) } // the set may be gone, and its elements expire anyway
}
