package ruleset

import (
	"net"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// OwnsAddr reports whether an address is one of the workload's on its runtime interfaces.
func OwnsAddr(spec Spec, a netip.Addr) bool {
	hasAddr := func(i Interface) bool { return slices.Contains(i.Addrs, a) }
	return slices.Contains(spec.Shared, a) || slices.ContainsFunc(spec.Interfaces, hasAddr)
}

// SocketsComplete reports whether every connection to a listening port has a socket with that port in the namespace.
func SocketsComplete(spec Spec) bool {
	return !spec.atBoundary() && !slices.ContainsFunc(spec.Interfaces, func(i Interface) bool { return i.Machine })
}

// Interface is one interface of a workload's namespace.
type Interface struct {
	Name      string           // the name in the namespace, such as eth0
	Host      string           // the host's end of the veth; empty if there is none (macvlan, ipvlan, host-device)
	HostIndex int              // ifindex of Host in the node's namespace, or 0
	MAC       net.HardwareAddr // the interface's MAC address; an interface without one gets no guard
	Addrs     []netip.Addr     // the addresses that CNI assigned; the link-local IPv6 address is derived from the MAC
	Others    []netip.Addr     // addresses of the workload's other interfaces, which Linux may use as a source on this one
	Detour    Detour           // the hooks of the guard
	Gateways  []netip.Addr     // addresses of the bridge, for Detour ToBridge
	Unseen    string           // why the node cannot see the frames of this veth, if it cannot; Host is then empty
	Machine   bool             // a virtual machine receives the frames, which bypass the namespace's hooks

	UnseenCause string // like Unseen, but worded so that it is the same for all workloads with that cause
}

// Spec has all inputs of a workload's ruleset. Equal specs compile to equal rulesets.
type Spec struct {
	Mode       policy.Mode
	Sides      policy.Sides
	Interfaces []Interface

	// DeniedClients are connections that the workload drops in every mode, because the egress policies of their clients
	// deny them. They apply only with a lease; see firewall.Namespace.RenewLease.
	DeniedClients []Access

	// Redirected is set if the namespace has NAT rules (see firewall.Namespace.Redirects). Ingress must then be
	// evaluated before them.
	Redirected bool
	// Boundary lists the indexes of the interfaces that lead out of a workload that forwards packets or has
	// interfaces of its own. Packets on other interfaces are not filtered. If it is empty, all interfaces but
	// loopback are filtered.
	Boundary []int
	// Sources are addresses from which the workload may send in addition to its own, as a gateway does.
	Sources []netip.Prefix
	// Shared are addresses that the workload may use and announce as its own, such as a floating address.
	Shared []netip.Addr
	// Protected selects which frames with a foreign source are dropped in learn and alert mode. If it is nil, all of
	// them are dropped, as in enforce mode.
	Protected *Protected
	// Resolvers are the workload's configured DNS servers. Only their responses are read. They are queued if the egress
	// side has DNS names, or if queries are refused.
	Resolvers []netip.Addr
	// ResolverBackends are the pods and target ports behind those Resolvers that are Services. They count as resolvers too,
	// because a socket load balancer sends queries directly there.
	ResolverBackends []netip.AddrPort
	// HostResolvers are the DNS servers that Docker's embedded resolver queries from the node's namespace. If there are
	// any, its responses are read too.
	HostResolvers []netip.Addr
	// LocalDomain is the domain of the names that the workload's cluster or engine answers itself. If it is set, responses
	// that no rule can need are not queued.
	LocalDomain string
	// Queries restricts the names that the workload may look up.
	Queries QueryFilter
	// Hear makes the rules log DNS responses even if none are queued. The names in them label flows, and are used for
	// generated and shadow policies.
	Hear bool
	// NoQueue means that the kernel has no packet queue; see firewall.NoAnswerQueue. Names are then learned from the
	// guards' log, possibly after the first packet, and sending a denied datagram fails with EPERM.
	NoQueue bool
	// NoCut means that the kernel cannot close connections; see firewall.NoCut. Revoked ones are then blocked.
	NoCut bool
	// IPv6Later omits the IPv6 rules, which speeds up the start of a new workload that cannot have an IPv6 address yet.
	// Until the rules are added, its IPv6 packets are dropped if this or any other workload is in enforce mode.
	IPv6Later bool
	machine   bool        // the rules are for a virtual machine; see machineSpec
	groups    []PeerGroup // the peer groups, which Compile chooses
	layout    layout      // the omitted sets, which Compile chooses

	// AnswersClosed drops DNS responses while the daemon is down. Otherwise they pass unread, and known addresses stay
	// allowed until their elements expire.
	AnswersClosed bool
	// AnswersWatchdog lets answers bypass a reader that has stopped responding, unless AnswersClosed is set. The
	// reader must be opened with firewall.AnswersConfig.Of.
	AnswersWatchdog bool
}

// Equal reports whether two specs have equal fields, and thus compile to equal rulesets.
func (spec Spec) Equal(o Spec) bool {
	return spec.Mode == o.Mode &&
		spec.Redirected == o.Redirected &&
		spec.Queries == o.Queries &&
		spec.Hear == o.Hear &&
		spec.LocalDomain == o.LocalDomain &&
		spec.NoQueue == o.NoQueue &&
		spec.NoCut == o.NoCut &&
		spec.IPv6Later == o.IPv6Later &&
		spec.machine == o.machine &&
		spec.AnswersClosed == o.AnswersClosed &&
		spec.AnswersWatchdog == o.AnswersWatchdog &&
		slices.Equal(spec.HostResolvers, o.HostResolvers) &&
		slices.Equal(spec.Resolvers, o.Resolvers) &&
		slices.Equal(spec.ResolverBackends, o.ResolverBackends) &&
		slices.EqualFunc(spec.Interfaces, o.Interfaces, Interface.Equal) &&
		slices.Equal(spec.DeniedClients, o.DeniedClients) &&
		slices.Equal(spec.Boundary, o.Boundary) &&
		slices.Equal(spec.Sources, o.Sources) &&
		slices.Equal(spec.Shared, o.Shared) &&
		spec.Protected.Equal(o.Protected) &&
		spec.Sides.Equal(o.Sides)
}

// Equal reports whether two interfaces have equal fields.
func (i Interface) Equal(o Interface) bool {
	return i.Name == o.Name &&
		i.Host == o.Host &&
		i.HostIndex == o.HostIndex &&
		i.Detour == o.Detour &&
		i.Unseen == o.Unseen &&
		i.UnseenCause == o.UnseenCause &&
		i.Machine == o.Machine &&
		slices.Equal(i.MAC, o.MAC) &&
		slices.Equal(i.Addrs, o.Addrs) &&
		slices.Equal(i.Others, o.Others) &&
		slices.Equal(i.Gateways, o.Gateways)
}

// Enforces reports whether the spec's policy drops any traffic.
func (spec Spec) Enforces() bool {
	filters := Filters(spec, policy.Ingress) || Filters(spec, policy.Egress) || RefusesQueries(spec)
	return spec.Mode == policy.Enforce && filters
}

// HasGuard reports whether an interface can have a guard, whose rules read Ethernet headers. Layer 3 devices such as
// netkit and tun have none.
func HasGuard(ifc Interface) bool { return len(ifc.MAC) == 6 }

// GuardedOnNode reports whether the guard of an interface is out of the workload's reach.
func GuardedOnNode(ifc Interface) bool { return ifc.Host != "" && HasGuard(ifc) }
