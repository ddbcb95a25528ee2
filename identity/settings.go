package identity

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
)

// SetNamespaceLabels replaces the labels of all namespaces. They take precedence over [Workload.NamespaceLabels].
func (ix *Index) SetNamespaceLabels(spaces map[string]Labels) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	clean := make(map[string]Labels, len(spaces))
	for name, l := range spaces {
		clean[name] = maps.Clone(l)
	}
	ix.noteSettingChanged(!reflect.DeepEqual(ix.spaces[hostNamespace], clean[hostNamespace]))
	changed := set(ix, &ix.spaces, clean)
	if !changed {
		return
	}
	ix.pending.allServices = ix.pending.allServices || ix.emptyPortsOutdatedLocked()
	for name := range ix.groups {
		ix.mergeLocked(name) // publishes the workloads again, with the new labels
	}
}

// SetNode replaces the addresses of this node's interfaces, including link-local ones.
func (ix *Index) SetNode(addrs []netip.Addr) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	changed := set(ix, &ix.nodeAddrs, normalAddrs(addrs))
	ix.pending.nodeAddrs = ix.pending.nodeAddrs || changed
}

// SetResolvers replaces the configured resolvers, which every workload has besides its own.
func (ix *Index) SetResolvers(addrs []netip.Addr) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	replaceSetting(ix, &ix.resolvers, normalAddrs(addrs))
}

// SetNetworks replaces the named networks of the configuration. [MetadataNetwork] has a default.
func (ix *Index) SetNetworks(networks map[string][]netip.Prefix) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	clean := map[string][]netip.Prefix{MetadataNetwork: metadataPrefixes}
	for name, p := range networks {
		clean[name] = normalPrefixes(p)
	}
	replaceSetting(ix, &ix.networks, clean)
}

// SetPodBlocks replaces the cluster's pod ranges.
func (ix *Index) SetPodBlocks(blocks []netip.Prefix) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	replaceSetting(ix, &ix.podBlocks, normalPrefixes(blocks))
}

// SetBuiltIns enables or disables the built-in rules for traffic from the node to its workloads, and for DNS queries.
// Both are enabled by default.
func (ix *Index) SetBuiltIns(node, dns bool) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	replaceSetting(ix, &ix.noBuiltIn, [2]bool{!node, !dns})
}

// SetLabelOrder sets [View.LabelOrder].
func (ix *Index) SetLabelOrder(order []string) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	replaceSetting(ix, &ix.labelOrder, slices.Clone(order))
}

// SetPartial sets [View.Partial].
func (ix *Index) SetPartial(partial bool) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	set(ix, &ix.partial, partial)
}

// noteSettingChanged marks the next view for a full update if changed is true.
func (ix *Index) noteSettingChanged(changed bool) { ix.pending.whole = ix.pending.whole || changed }

// replaceSetting is like set, for a field whose change requires a full update of the next view.
func replaceSetting[T any](ix *Index, field *T, value T) {
	changed := set(ix, field, value)
	ix.noteSettingChanged(changed)
}

// set replaces a field of the index and reports whether it changed. The caller must hold ix.mu.
func set[T any](ix *Index, field *T, value T) bool {
	if reflect.DeepEqual(*field, value) {
		return false
	}
	*field = value
	ix.changedLocked()
	return true
}

// normalAddrs returns the addresses in canonical form, sorted and without duplicates.
func normalAddrs(in []netip.Addr) []netip.Addr {
	out := make([]netip.Addr, 0, len(in))
	for _, a := range in {
		a = Normal(a)
		if a.IsValid() {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

func normalPrefixes(in []netip.Prefix) []netip.Prefix {
	out := make([]netip.Prefix, 0, len(in))
	for _, p := range in {
		if p.IsValid() && !p.Addr().Is4In6() {
			out = append(out, p.Masked())
		}
	}
	return Union(out)
}
