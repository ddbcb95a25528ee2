package identity

import (
	"net/netip"
	"time"
)

// record is a workload as one source reported it.
type record struct {
	reported     *Workload // the workload as its source reported it; immutable
	sequence     uint64    // Index.sequence at its latest report; breaks ties between claims
	claims       []addrClaim
	superseded   bool      // a stronger source has reported the same pod at some time, so this record's claims are ignored
	hidden       bool      // a stronger source currently reports the same pod
	forceChange  bool      // the next view must list the workload as changed, even if it is equal
	hasResolvers bool      // the source reported resolvers; see ownResolvers
	published    *Workload // the reported workload, completed from weaker sources; immutable

	// namespaceLabels are the namespace labels that the source reported. They are kept here because
	// reported may point to the same object as published, which has the effective labels.
	namespaceLabels Labels
}

// ownResolvers returns the resolvers that the source reported. If it reported none, r.reported may have those of another
// record. A flag instead of a second slice keeps a record at 64 bytes.
func (r *record) ownResolvers() []netip.Addr {
	if !r.hasResolvers {
		return nil
	}
	return r.reported.Resolvers
}

// lastReported reports whether w equals the workload that the source reported last.
func (r *record) lastReported(w *Workload) bool {
	last := *r.reported
	last.NamespaceLabels = r.namespaceLabels
	last.Resolvers = r.ownResolvers()
	return last.same(w)
}

// addrClaim is a record's claim to an address.
type addrClaim struct {
	addr  netip.Addr
	since time.Time
	lost  bool
}

// network returns the network of a claimed address, or "" if it is valid everywhere.
func (r *record) network(a netip.Addr) string { return r.reported.Networks[a] }

// claim returns the record's claim to an address, or nil.
func (r *record) claim(a netip.Addr) *addrClaim {
	for i := range r.claims {
		if r.claims[i].addr == a {
			return &r.claims[i]
		}
	}
	return nil
}

// claimed lists the addresses that the record claims.
func (r *record) claimed() []netip.Addr {
	out := make([]netip.Addr, len(r.claims))
	for i := range r.claims {
		out[i] = r.claims[i].addr
	}
	return out
}
