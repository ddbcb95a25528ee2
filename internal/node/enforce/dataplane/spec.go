package dataplane

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// spec returns the specification of the desired rules. Like the rest of this file, it is a pure function of the facts.
func (f *facts) spec() firewall.Spec {
	spec := firewall.Spec{
		Mode:             f.mode,
		Sides:            f.sides,
		Interfaces:       f.filteredInterfaces(),
		DeniedClients:    f.clients,
		Redirected:       f.redirected,
		Sources:          f.grant.Sources,
		Shared:           f.grant.Shared,
		Protected:        f.protected,
		Resolvers:        f.resolvers,
		ResolverBackends: f.dns.backends,
		HostResolvers:    f.record.HostResolvers,
		LocalDomain:      ruleset.LocalDomain(f.record.Search, f.record.Engine != ""),
		Queries:          f.queries,
		Hear:             true, // DNS responses name outside hosts and reveal DNS tunnels
		AnswersClosed:    f.dropUnreadAnswers,
		AnswersWatchdog:  true,
		NoQueue:          f.noQueue,
		NoCut:            f.noCut,
	}
	if filtered := f.notExempt(); len(filtered) > 0 {
		spec.Boundary = filtered
	} else if f.filtersAtBoundary() {
		spec.Boundary = f.layout.External
	}
	if f.queries.Allowed != nil && len(f.sides.Egress.Names) == 0 {
		spec.AnswersClosed = false // responses wait only for their aliases, and an unread one allows nothing
	}
	spec.Queries = ruleset.KeepQueryHooks(f.activeQueries, spec)
	spec.IPv6Later = f.startsWithout6(spec.Interfaces)
	return spec
}

// filteredInterfaces returns the interfaces to which policy applies. The others get no guard.
func (f *facts) filteredInterfaces() []firewall.Interface {
	if len(f.notExempt()) > 0 {
		return slices.DeleteFunc(f.interfacesWithOthers(), f.isExempt)
	}
	return f.interfacesWithOthers()
}

// interfacesWithOthers returns the interfaces, each with the addresses of the others. It omits an address that another
// workload has on that network too.
func (f *facts) interfacesWithOthers() []firewall.Interface {
	out := slices.Clone(f.interfaces)
	for i := range out {
		for _, other := range slices.Concat(out[:i], out[i+1:]) {
			for _, a := range other.Addrs {
				if owner := f.view.OwnerFor(f.me, a); owner != nil && owner.ID == f.me.ID {
					out[i].Others = append(out[i].Others, a)
				}
			}
		}
	}
	return out
}

// notExempt returns the indexes of the interfaces that stay filtered if others are exempt from policy. It returns none
// if no exemption applies: in a quarantine, and where the kernel cannot filter by interface.
func (f *facts) notExempt() []int {
	hasMachine := slices.ContainsFunc(f.interfaces, func(i firewall.Interface) bool { return i.Machine })
	canFilterByInterface := !f.hookFull && !hasMachine
	if len(f.exempt) == 0 || f.quarantined || !canFilterByInterface {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(f.layout.External), func(index int) bool { return f.exempt[index] != "" })
}

func (f *facts) isExempt(i firewall.Interface) bool {
	return slices.Contains(slices.Collect(maps.Values(f.exempt)), i.Name)
}

// filtersAtBoundary reports whether only the interfaces that lead out of the workload are filtered.
func (f *facts) filtersAtBoundary() bool {
	// A workload with one interface counts as a router only if it has changed a forwarding sysctl or sent foreign frames.
	// The value of ip_forward alone proves nothing, because pods inherit it from the node.
	learnsForwarding := f.mode != policy.Enforce && (f.forwarding || f.sender)
	forwards := len(f.grant.Sources) > 0 || learnsForwarding
	// Without rules on the node, the bridge or device that takes the frames must stay filtered.
	exposed := slices.ContainsFunc(f.interfaces, func(i firewall.Interface) bool { return i.Machine && i.Host == "" })
	if exposed || f.hookFull {
		return false
	}
	return f.layout.Internal || forwards
}

// expectsForeign reports whether a workload is set up like a gateway, a guest or the holder of a floating address.
func (f *facts) expectsForeign() bool {
	added := func(a netip.Addr) bool {
		assigned := slices.ContainsFunc(f.interfaces, func(i firewall.Interface) bool { return slices.Contains(i.Addrs, a) })
		return a.IsGlobalUnicast() && !assigned
	}
	granted := len(f.grant.Sources)+len(f.grant.Shared) > 0
	routes := f.forwarding || f.layout.Internal || len(f.layout.Bypassed) > 0
	return granted || routes || slices.ContainsFunc(f.layout.Addrs, added)
}

// startsWithout6 reports whether these are the first rules of a workload that cannot have sent an IPv6 packet yet: its
// container has not started, and it has no IPv6 address. The kernel's link-local address is still in duplicate address
// detection (RFC 4862, section 5.4).
func (f *facts) startsWithout6(interfaces []firewall.Interface) bool {
	mayUse6 := func(i firewall.Interface) bool { return i.Machine || slices.ContainsFunc(i.Addrs, netip.Addr.Is6) }
	isFirstRuleset := !f.opened && !f.wasRunning
	return isFirstRuleset && len(f.sides.Egress.Names) == 0 && !slices.ContainsFunc(interfaces, mayUse6)
}

// ingress describes the workload to the node filter.
func (f *facts) ingress(spec firewall.Spec) nodefilter.Ingress {
	in := nodefilter.Ingress{Spec: spec, Since: f.record.Since}
	for _, p := range f.record.Published {
		in.Published = append(in.Published, nodefilter.Port(p))
	}
	if spec.Mode != policy.Learn {
		in.Self = f.state.Policies.Set.DeniedToItself(f.view, f.me)
	}
	return in
}
