package identity

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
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
	restated := !r.reported.Since.Equal(before.Since) || r.reported.HostNetwork != before.HostNetwork
	if restated || !slices.Equal(r.reported.Addrs, before.Addrs) || !maps.Equal(r.reported.Networks, before.Networks) {
		r.superseded = false
	}
	var touched []netip.Addr
	for _, a := range r.claimed() {
		unchanged := slices.Contains(r.reported.Addrs, a) && r.network(a) == before.Networks[a]
		if r.reported.HostNetwork || restated || !unchanged {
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

// acquiredLocked returns when a record acquired an address. Since is the start of the workload, so it does not apply to
// an address that a known workload gets later, from another network or in a new sandbox.
func (ix *Index) acquiredLocked(r *record, before *Workload, a netip.Addr) time.Time {
	since := r.reported.Since
	added := before.ID != "" && !slices.Contains(before.Addrs, a)
	if since.IsZero() || (added && since.Before(ix.now())) {
		return ix.now()
	}
	return since
}

// resolveConflictsLocked marks the claims that r's new claim supersedes as lost. The new claim is
// itself lost if an equal or stronger source acquired the address later. Owners from before the daemon's start do not
// count, because it is not known when a running workload acquired its addresses then.
func (ix *Index) resolveConflictsLocked(r *record, a netip.Addr) {
	mine := r.claim(a)
	for _, o := range ix.claims[a] {
		theirs := o.claim(a)
		switch {
		case isolated(r.network(a), o.network(a)):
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
// The contradicted records are ignored.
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
		next := ix.ownerLocked(a, ix.followLiveReportLocked(a))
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

// markClaimantsLocked adds the records to stale that contest an address, because they may own it within their own networks.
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

// endOwnershipLocked moves the owner of an address to the history. next is its successor, or nil.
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

// mergeLocked merges the records of one namespace/name that describe the same pod, and publishes them. It returns the
// addresses whose owner may have changed.
func (ix *Index) mergeLocked(name spaceName) []netip.Addr {
	group := ix.groups[name]
	slices.SortFunc(group, func(a, b *record) int {
		return cmp.Or(cmp.Compare(b.reported.Source, a.reported.Source), strings.Compare(a.reported.ID, b.reported.ID))
	})
	var touched []netip.Addr
	for i, r := range group {
		wasHidden := r.hidden
		r.hidden = fromPodObject(r) && slices.ContainsFunc(group[:i], func(o *record) bool {
			return o.reported.Source > r.reported.Source && ix.samePod(o, r)
		})
		r.superseded = r.superseded || r.hidden
		if r.hidden != wasHidden {
			touched = append(touched, r.claimed()...)
		} else if r.reported.Source == SourceGossip { // it is a live report only while the pod has an object
			touched = append(touched, ix.contestedLocked(r)...)
		}
	}
	for _, r := range group {
		ix.publishLocked(r)
	}
	return touched
}

// fromPodObject reports whether a record comes from a Pod object instead of an existing network
// namespace.
func fromPodObject(r *record) bool {
	return r.reported.Source == SourceInventory || r.reported.Source == SourceKube
}

// samePod reports whether two records with the same name may be on the same node.
func (ix *Index) samePod(a, b *record) bool {
	x := ix.nodeOf(a)
	y := ix.nodeOf(b)
	return x == "" || y == "" || x == y
}

func (ix *Index) nodeOf(r *record) string {
	if r.reported.Node == "" && r.reported.Local {
		return ix.node
	}
	return r.reported.Node
}

// completeLocked returns a workload with its missing fields filled in from weaker sources for the same pod.
func (ix *Index) completeLocked(r *record) Workload {
	w := *r.reported
	w.NamespaceLabels = r.namespaceLabels
	w.Resolvers = ix.reportedResolversLocked(r)
	named := w.Service != (Service{})
	for _, weaker := range ix.groups[spaceName{w.Namespace, w.Name}] {
		weakerObject := fromPodObject(weaker) && weaker.reported.Source < r.reported.Source
		if !weakerObject || !ix.samePod(r, weaker) {
			continue
		}
		if len(w.Labels) == 0 && len(weaker.reported.Labels) > 0 {
			w.Labels = weaker.reported.Labels
			if weaker.reported.Service != (Service{}) {
				w.Service = weaker.reported.Service
				named = true
			}
		}
		if len(w.NamespaceLabels) == 0 {
			w.NamespaceLabels = weaker.namespaceLabels
		}
		w.ServiceAccount = cmp.Or(w.ServiceAccount, weaker.reported.ServiceAccount)
		w.Operated = w.Operated || weaker.reported.Operated
		w.Ownership = max(w.Ownership, weaker.reported.Ownership)
		w.Unready = w.Unready || weaker.reported.Unready
		if len(w.Ports) == 0 {
			w.Ports = weaker.reported.Ports
		}
		if len(w.HostPorts) == 0 {
			w.HostPorts = weaker.reported.HostPorts
		}
		w.Node = cmp.Or(w.Node, weaker.reported.Node)
	}
	if !named {
		w.Service = ServiceOfPod(w.Namespace, w.Name, Owner{}, w.Labels, nil)
	}
	return w
}

// publishLocked builds the version of a workload that appears in views. It has only the addresses that the workload
// owns.
func (ix *Index) publishLocked(r *record) {
	w := ix.completeLocked(r)
	seen := sighting{Workload: &w}
	if kept := ix.KeptService(&w); kept != w.Service {
		seen.successor = w.Service.Name
		w.Service = kept
	}
	if r.published != nil && r.published.Service == w.Service && r.published.Since.Equal(w.Since) {
		seen.before = r.published.Labels
	}
	if !r.hidden {
		ix.registry.note(seen, ix.now(), ix.living)
	}
	w.NamespaceLabels = ix.namespaceLabels(w.Namespace, w.NamespaceLabels)
	if !w.HostNetwork {
		w.Addrs = nil
		for _, a := range r.reported.Addrs {
			if ix.ownsLocked(r, a) {
				w.Addrs = append(w.Addrs, a)
			}
		}
	}
	ix.pending.touch(w.ID)
	if r.published == nil || r.forceChange || !w.same(r.published) {
		published := w // the copy keeps w from escaping to the heap if nothing changed
		r.published = &published
	}
	// If publishing changed nothing else, the reported and the published version share one copy.
	w.NamespaceLabels = r.reported.NamespaceLabels
	w.Resolvers = r.reported.Resolvers
	if w.same(r.reported) {
		r.reported = r.published
	}
	r.forceChange = false
	for _, a := range r.published.Addrs {
		if t, ok := ix.owners[a]; ok && t.record == r {
			t.workload = r.published
			ix.owners[a] = t
		}
	}
}

// namespaceLabels returns the labels of a namespace: those from SetNamespaceLabels if it listed the namespace, even
// without labels, and otherwise own. As in Kubernetes, kubernetes.io/metadata.name is always the namespace's name.
func (ix *Index) namespaceLabels(space string, own Labels) Labels {
	l, known := ix.spaces[space]
	if !known {
		l = own
	}
	if l[metadataName] != space {
		l = maps.Clone(l)
		if l == nil {
			l = Labels{}
		}
		l[metadataName] = space
	}
	return ix.interned.labelsOf(l)
}

// metadataName is the label that Kubernetes gives every namespace.
const metadataName = "kubernetes.io/metadata.name"
