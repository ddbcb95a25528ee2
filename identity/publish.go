package identity

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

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
		hides := func(o *record) bool { return o.reported.Source > r.reported.Source && ix.samePod(o, r) }
		r.hidden = fromPodObject(r) && slices.ContainsFunc(group[:i], hides) // stronger sources are sorted first
		r.superseded = r.superseded || r.hidden
		if r.hidden != wasHidden {
			touched = append(touched, r.claimed()...)
		} else if r.reported.Source == SourceGossip {
			// Whether this record counts as a live report depends on the pod's object, which may have come or gone.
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
	w.Resolvers = r.ownResolvers()
	if report := ix.nodeReportLocked(r); report != nil {
		if !r.hasResolvers {
			w.Resolvers = report.ownResolvers()
		}
		w.ClusterDomain = report.reported.ClusterDomain
		w.OpenLookups = report.reported.OpenLookups
		w.BypassesNode = report.reported.BypassesNode
	}
	hasService := w.Service != (Service{})
	for _, weaker := range ix.groups[spaceName{w.Namespace, w.Name}] {
		weakerObject := fromPodObject(weaker) && weaker.reported.Source < r.reported.Source
		if !weakerObject || !ix.samePod(r, weaker) {
			continue
		}
		if len(w.Labels) == 0 && len(weaker.reported.Labels) > 0 {
			w.Labels = weaker.reported.Labels
			if weaker.reported.Service != (Service{}) {
				w.Service = weaker.reported.Service
				hasService = true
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
		if len(w.ProbePorts) == 0 {
			w.ProbePorts = weaker.reported.ProbePorts
		}
		if len(w.HostPorts) == 0 {
			w.HostPorts = weaker.reported.HostPorts
		}
		w.HostAliases = cmp.Or(w.HostAliases, weaker.reported.HostAliases)
		w.Node = cmp.Or(w.Node, weaker.reported.Node)
	}
	if !hasService {
		w.Service = ServiceOfPod(w.Namespace, w.Name, Owner{}, w.Labels, nil)
	}
	return w
}

// publishLocked builds the version of a workload that appears in views. It has only the addresses that the workload
// owns.
func (ix *Index) publishLocked(r *record) {
	w := ix.completeLocked(r)

	// Tell the registry about the workload's service.
	seen := sighting{Workload: &w}
	if merged, ok := ix.keptMergedService(&w); ok {
		w.Service = merged
	} else if kept := ix.keptRunService(&w); kept != w.Service { // later runs get the new name
		seen.successor = w.Service.Name
		w.Service = kept
	}
	w.others = w.findOtherNames()
	if r.published != nil && r.published.Service == w.Service && r.published.Since.Equal(w.Since) {
		seen.before = r.published.Labels
	}
	if !r.hidden {
		ix.registry.note(seen, ix.now(), ix.living)
	}
	w.NamespaceLabels = ix.namespaceLabels(w.Namespace, w.NamespaceLabels)
	if !w.HostNetwork {
		w.Addrs = ix.ownedAddrsLocked(r)
	}
	ix.pending.touch(w.ID)
	if r.published == nil || r.forceChange || !w.same(r.published) {
		published := w // the copy keeps w from escaping to the heap if nothing changed
		r.published = &published
	}
	// To save memory, the reported and the published version share one copy if they differ only in these two fields.
	// The record keeps track of their reported values separately.
	w.NamespaceLabels = r.reported.NamespaceLabels
	w.Resolvers = r.reported.Resolvers
	if w.same(r.reported) {
		r.reported = r.published
	}
	r.forceChange = false
	ix.refreshOwnersLocked(r)
}

// ownedAddrsLocked returns the reported addresses of a record that it owns.
func (ix *Index) ownedAddrsLocked(r *record) (owned []netip.Addr) {
	for _, a := range r.reported.Addrs {
		if ix.ownsLocked(r, a) {
			owned = append(owned, a)
		}
	}
	return owned
}

// refreshOwnersLocked makes the record's entries in ix.owners point to its published version.
func (ix *Index) refreshOwnersLocked(r *record) {
	for _, a := range r.published.Addrs {
		if owner, ok := ix.owners[a]; ok && owner.record == r {
			owner.workload = r.published
			ix.owners[a] = owner
		}
	}
}

// namespaceLabels returns the labels of a namespace: those from SetNamespaceLabels if it listed the namespace, even
// without labels, and otherwise fallback. As in Kubernetes, kubernetes.io/metadata.name is always the namespace's name.
func (ix *Index) namespaceLabels(space string, fallback Labels) Labels {
	l, known := ix.spaces[space]
	if !known {
		l = fallback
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
