package identity

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// currentOwner is the owner of an address.
type currentOwner struct {
	record   *record
	workload *Workload // the published version of the workload that has the address
	from     time.Time
}

// updateClaimsLocked updates r's claims from r.reported. Unchanged claims keep their state, even if
// they were lost. It returns the addresses whose owner may have changed.
func (ix *Index) updateClaimsLocked(r *record, before *Workload) []netip.Addr {
	// A workload whose start time or network mode has changed claims all its addresses again, even the unchanged ones.
	restated := !r.reported.Since.Equal(before.Since) || r.reported.HostNetwork != before.HostNetwork
	if restated || !slices.Equal(r.reported.Addrs, before.Addrs) || !maps.Equal(r.reported.Networks, before.Networks) {
		r.superseded = false // the source has reported a change, so its claims count again
	}
	var touched []netip.Addr
	for _, a := range r.claimed() {
		changed := !slices.Contains(r.reported.Addrs, a) || r.network(a) != before.Networks[a]
		if r.reported.HostNetwork || restated || changed {
			ix.passOnLocked(r, a)
			ix.unclaimLocked(r, a)
			touched = append(touched, a)
		}
	}
	if r.reported.HostNetwork {
		return touched // the addresses belong to the node
	}
	for _, a := range r.reported.Addrs {
		if r.claim(a) != nil {
			continue
		}
		r.claims = append(r.claims, addrClaim{addr: a, since: ix.acquiredLocked(r, before, a)})
		ix.resolveConflictsLocked(r, a)
		ix.claims[a] = append(ix.claims[a], r)
		touched = append(touched, a)
	}
	return touched
}

// acquiredLocked returns when a record acquired an address. That is normally Workload.Since, the start of the workload.
// It is the current time if a known workload gets the address later, from another network or in a new sandbox.
func (ix *Index) acquiredLocked(r *record, before *Workload, a netip.Addr) time.Time {
	since := r.reported.Since
	added := before.ID != "" && !slices.Contains(before.Addrs, a)
	if since.IsZero() || (added && since.Before(ix.now())) {
		return ix.now()
	}
	return since
}

// resolveConflictsLocked marks the claims that r's new claim supersedes as lost. The new claim is
// itself lost if an equal or stronger source acquired the address later, even one that has since released it.
//
// Former owners that were restored from the store are ignored. They cannot be compared with the new claim, because it is
// not known when a workload that was running before the daemon started acquired its addresses.
func (ix *Index) resolveConflictsLocked(r *record, a netip.Addr) {
	mine := r.claim(a)
	for _, o := range ix.claims[a] {
		theirs := o.claim(a)
		switch {
		case isolated(r.network(a), o.network(a)): // both keep the address, each in its own network
		case o.reported.Source >= r.reported.Source && theirs.since.After(mine.since):
			mine.lost = true
		case o.reported.Source <= r.reported.Source && !theirs.since.After(mine.since):
			theirs.lost = true
		}
	}
	for _, t := range ix.past.of(a) {
		outranks := t.workload.Source >= r.reported.Source && t.from.After(mine.since)
		if outranks && !t.restored && !isolated(r.network(a), t.network) {
			mine.lost = true
		}
	}
}

// isolated reports whether two networks are isolated from each other. A network without a name,
// such as that of a remote workload, is not isolated from any other.
func isolated(a, b string) bool { return a != "" && b != "" && a != b }

// ownsLocked reports whether a record owns an address, possibly only within its own network.
func (ix *Index) ownsLocked(r *record, a netip.Addr) bool {
	owner := ix.owners[a].record
	if owner == r {
		return true
	}
	if owner == nil || owner.claim(a) == nil {
		return false
	}
	if !r.mayOwn(a) || !isolated(r.network(a), owner.network(a)) {
		return false
	}
	for _, rival := range ix.claims[a] {
		if rival == r || isolated(r.network(a), rival.network(a)) {
			continue
		}
		if rival.mayOwn(a) && stronger(rival, r, a) {
			return false
		}
	}
	return true
}

// mayOwn reports whether a record is current and has a claim to an address that it has not lost.
func (r *record) mayOwn(a netip.Addr) bool {
	if r.superseded || r.hidden {
		return false
	}
	claim := r.claim(a)
	return claim != nil && !claim.lost
}

func (ix *Index) unclaimLocked(r *record, a netip.Addr) {
	r.claims = slices.DeleteFunc(r.claims, func(h addrClaim) bool { return h.addr == a })
	removeRecord(ix.claims, a, r)
}

// removeRecord removes r from the list m[key] in place, and deletes the list if it is then empty.
func removeRecord[K comparable](m map[K][]*record, key K, r *record) {
	m[key] = slices.DeleteFunc(m[key], func(o *record) bool { return o == r })
	if len(m[key]) == 0 {
		delete(m, key)
	}
}

// ownerLocked returns the record that owns an address. The strongest source wins, and then the latest claim.
// It ignores the records in contradicted, which are the result of followLiveReportLocked.
func (ix *Index) ownerLocked(a netip.Addr, contradicted []*record) *record {
	var best *record
	for _, r := range ix.claims[a] {
		if !r.mayOwn(a) || slices.Contains(contradicted, r) {
			continue
		}
		if best == nil || stronger(r, best, a) {
			best = r
		}
	}
	return best
}

// stronger reports whether r's claim to an address takes precedence over o's.
func stronger(r, o *record, a netip.Addr) bool {
	if r.reported.Source != o.reported.Source {
		return r.reported.Source > o.reported.Source
	}
	mine := r.claim(a).since
	theirs := o.claim(a).since
	if !mine.Equal(theirs) {
		return mine.After(theirs)
	}
	return r.sequence > o.sequence
}

// updateOwnersLocked recomputes the owner of each address, records the previous owner, and
// publishes the workloads whose addresses changed.
func (ix *Index) updateOwnersLocked(addrs []netip.Addr) {
	slices.SortFunc(addrs, netip.Addr.Compare)
	stale := map[*record]bool{}
	for _, a := range slices.Compact(addrs) {
		old, had := ix.owners[a]
		contradicted := ix.followLiveReportLocked(a)
		next := ix.ownerLocked(a, contradicted)
		ix.markClaimantsLocked(a, stale)
		if had && next == old.record {
			continue
		}
		if had {
			ix.endOwnershipLocked(a, old, next)
			stale[old.record] = true
		}
		if next != nil {
			ix.owners[a] = currentOwner{record: next, workload: next.published, from: next.claim(a).since}
			stale[next] = true
		}
		ix.noteOwnerLocked(a)
	}
	for r := range stale {
		ix.publishLocked(r)
	}
}

// markClaimantsLocked adds all claimants of an address to stale, the set of records to publish again, if there are
// several. Even a claimant that is not the owner may own the address within its own network.
func (ix *Index) markClaimantsLocked(a netip.Addr, stale map[*record]bool) {
	claims := ix.claims[a]
	if len(claims) < 2 {
		return
	}
	for _, r := range claims {
		stale[r] = true
		inOtherNetwork := func(o *record) bool { return isolated(r.network(a), o.network(a)) }
		if !r.forceChange && slices.ContainsFunc(claims, inOtherNetwork) {
			// Lookups of the address may have a different result now, even though this workload is unchanged.
			r.forceChange = true
		}
	}
}

// endOwnershipLocked moves the owner of an address to the former owners. next is its successor, or nil.
func (ix *Index) endOwnershipLocked(a netip.Addr, old currentOwner, next *record) {
	until := ix.now()
	if next != nil {
		if since := next.claim(a).since; since.Before(until) && since.After(old.from) {
			until = since
		}
	}
	ix.past.add(a, ownership{workload: old.workload, from: old.from, until: until, network: old.workload.Networks[a]})
	delete(ix.owners, a)
}
