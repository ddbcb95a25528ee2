package ruleset

import (
	"net"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// OwnsAddr reports whether an address is one of the workload's on its runtime interfaces.
func OwnsAddr(spec Spec, a netip.Addr) bool {
	return slices.Contains(spec.Shared, a) || slices.ContainsFunc(spec.Interfaces, func(i Interface) bool { return slices.Contains(i.Addrs, a) })
}

// SocketsComplete reports whether every connection to a listening port has a socket with that port in the namespace.
func SocketsComplete(spec Spec) bool {
	return !spec.atBoundary() && !slices.ContainsFunc(spec.Interfaces, func(i Interface) bool { return i.Machine })
}

// Interface is one interface of a workload's namespace.
type Interface struct {
	Name      string           // in the namespace: eth0
	Host      string           // the host's end of the veth; empty where there is none (macvlan, ipvlan, host-device)
	HostIndex int              // ifindex of Host in the daemon's namespace; 0 where there is none
	MAC       net.HardwareAddr // of Name; an interface without an Ethernet address gets no guard
	Addrs     []netip.Addr     // of Name, as CNI assigned them; link-local IPv6 is added from the MAC
	Others    []netip.Addr     // of the workload's other interfaces: with two ways out, Linux takes either for any of them
	Detour    Detour           // who takes frames at Host before a chain there
	Gateways  []netip.Addr     // addresses of the bridge, for Detour ToBridge
	Unseen    string           // why nothing on the node sees its frames, where that is so though it has a host's end; Host is empty then
	Machine   bool             // a virtual machine gets its frames, past the namespace's own hooks
}

// Spec is everything that decides a workload's ruleset. Equal specs compile to equal rulesets.
type Spec struct {
	Mode       policy.Mode
	Sides      policy.Sides
	Interfaces []Interface

	// Redirected says that somebody rewrites what comes in, see firewall.Namespace.Redirects: ingress is judged
	// before that.
	Redirected bool
	// Boundary lists the indexes of the interfaces that lead out of a workload that forwards packets or has
	// interfaces of its own. Packets on other interfaces are not filtered. If it is empty, all interfaces but
	// loopback are filtered.
	Boundary []int
	// Sources are addresses from which the workload may send in addition to its own, as a gateway does.
	Sources []netip.Prefix
	// Shared are addresses that the workload may use and announce as its own, such as a floating address.
	Shared []netip.Addr
	// Protected limits the frames with a foreign source that are dropped in learn and alert mode. If it is
	// nil, all of them are dropped, as in enforce mode.
	Protected *Protected
	// Resolvers are the DNS servers that the workload was configured with. Where its egress side names
	// names, their answers wait until they are read; no others teach anything.
	Resolvers []netip.Addr
	// Hear has the guards tell of answers also where nothing waits for them: names of what is seen, for
	// people, for suggestions and for policies that are only tried.
	Hear bool
	// NoQueue says that answers cannot wait on this kernel, see NoAnswerQueue: names are learned from what
	// the guards tell, and the first packet may come too early. Sending a denied datagram then fails with EPERM.
	NoQueue bool
	// IPv6Later leaves out the rules for IPv6, which is dropped if anything enforces: for the moment in which a new workload cannot have an address of
	// that family yet. Half of the rules wait then until nobody waits for them.
	IPv6Later bool
	machine   bool        // see machineSpec
	groups    []PeerGroup // chosen by Compile

	// AnswersClosed drops answers that nobody reads: the daemon is away. Otherwise they pass unread, and
	// names that are known stay open until their elements end.
	AnswersClosed bool
	// AnswersWatchdog lets answers bypass a reader that has stopped responding, unless AnswersClosed is set. The
	// reader must be opened with firewall.AnswersConfig.Of.
	AnswersWatchdog bool
}

// Equal says whether two specs compile to equal rulesets, as far as their words tell.
func (spec Spec) Equal(o Spec) bool {
	return spec.Mode == o.Mode && spec.Redirected == o.Redirected && spec.Hear == o.Hear && spec.NoQueue == o.NoQueue &&
		spec.IPv6Later == o.IPv6Later && spec.machine == o.machine && spec.AnswersClosed == o.AnswersClosed &&
		spec.AnswersWatchdog == o.AnswersWatchdog &&
		slices.Equal(spec.Resolvers, o.Resolvers) && slices.EqualFunc(spec.Interfaces, o.Interfaces, Interface.Equal) &&
		slices.Equal(spec.Boundary, o.Boundary) && slices.Equal(spec.Sources, o.Sources) && slices.Equal(spec.Shared, o.Shared) &&
		spec.Protected.Equal(o.Protected) && spec.Sides.Equal(o.Sides)
}

// Equal says whether two interfaces are described in the same way.
func (i Interface) Equal(o Interface) bool {
	return i.Name == o.Name && i.Host == o.Host && i.HostIndex == o.HostIndex && i.Detour == o.Detour && i.Unseen == o.Unseen &&
		i.Machine == o.Machine && slices.Equal(i.MAC, o.MAC) && slices.Equal(i.Addrs, o.Addrs) && slices.Equal(i.Others, o.Others) &&
		slices.Equal(i.Gateways, o.Gateways)
}

// Enforces reports whether the spec's policy drops any traffic.
func (spec Spec) Enforces() bool {
	return spec.Mode == policy.Enforce && (Filters(spec, policy.Ingress) || Filters(spec, policy.Egress))
}

// HasGuard reports whether an interface can have a guard, whose rules read Ethernet headers. Layer 3 devices such as
// netkit and tun have none.
func HasGuard(ifc Interface) bool { return len(ifc.MAC) == 6 }

// GuardedOnNode reports whether the guard of an interface is out of the workload's reach.
func GuardedOnNode(ifc Interface) bool { return ifc.Host != "" && HasGuard(ifc) }
