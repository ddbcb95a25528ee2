package firewall

import "github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"

// A kernelFeature is something that Bulkhead asks of the kernel.
type kernelFeature struct {
	name    string   // for the simulation. An expression, family, hook or table flag has the name that package nft gives it.
	covers  []string // further expressions, and the netlink protocols, subsystems and system calls, by their names in package unix
	title   string
	option  string // of the kernel's configuration, or the release that added the feature
	partOf  string // an earlier feature; without it, this one is missing too, and is not reported
	probe   func(*prober) bool
	absence absence
	effect  string // what happens without it; for a required feature, what it is needed for
}

// absence says how a missing feature is reported.
type absence int

const (
	refused  absence = iota // the daemon does not start
	warned                  // every workload is affected, so status warns
	noted                   // doctor lists it; a workload that is affected gets a warning of its own
	unlisted                // a fallback has the same result
)

// kernelTable lists everything that Bulkhead needs from the kernel. The probe, the simulation, bulkhead doctor and the
// manual follow from it, and a test fails if the code uses anything else.
var kernelTable = []kernelFeature{
	{
		name: "cookie", title: "network namespace cookies", option: "SO_NETNS_COOKIE, Linux 5.14", probe: (*prober).hasCookies,
		absence: refused, effect: "to identify containers",
	},
	{
		name: "inet", title: "module nf_tables", option: "CONFIG_NF_TABLES, CONFIG_NF_TABLES_INET", probe: (*prober).hasInet,
		covers: []string{
			"bitwise", "byteorder", "cmp", "dynset", "exthdr", "immediate", "lookup", "meta", "payload", "range",
			"NETLINK_NETFILTER", "NETLINK_ROUTE", "NFNL_SUBSYS_NFTABLES",
		},
		absence: refused, effect: "for all rules",
	},
	{
		name: "nflog", title: "module nfnetlink_log", option: "CONFIG_NETFILTER_NETLINK_LOG", partOf: "inet", probe: (*prober).hasPacketLog,
		covers:  []string{"NFNL_SUBSYS_ULOG"},
		absence: refused, effect: "to record connections",
	},
	{
		name: "log", title: "module nft_log", option: "CONFIG_NFT_LOG", partOf: "nflog", probe: loadsRule(ruleset.LogTo(PrefixRaw)),
		absence: refused, effect: "to record connections",
	},
	{
		name: "limit", title: "module nft_limit", option: "CONFIG_NFT_LIMIT", partOf: "inet", probe: loadsRule(ruleset.AtMost(1)),
		absence: refused, effect: "to limit the rate of logging",
	},
	{
		name: "counter", title: "module nft_counter", option: "CONFIG_NFT_COUNTER", partOf: "inet", probe: (*prober).hasCounters,
		absence: refused, effect: "to count packets",
	},
	{
		name: "objref", title: "module nft_objref", option: "CONFIG_NFT_OBJREF", partOf: "counter",
		probe:   loadsRule(ruleset.Count(CounterRaw), CounterRaw),
		absence: refused, effect: "to count dropped packets",
	},

	{
		name: "owner", title: "table ownership", option: "Linux 5.12", partOf: "inet", probe: (*prober).hasTableOwner,
		absence: warned, effect: "a container with CAP_NET_ADMIN can change its own rules until the daemon repairs them",
	},
	{
		name: "persist", title: "persistent tables", option: "Linux 6.9", partOf: "owner", probe: (*prober).hasPersistentTables,
		absence: noted, effect: "enforcing workloads keep a standby copy of their rules",
	},
	{
		name: "netdev", title: "the netdev family", option: "CONFIG_NF_TABLES_NETDEV, CONFIG_NETFILTER_INGRESS", partOf: "inet",
		probe:   (*prober).hasNetdev,
		absence: warned, effect: slowerGuards,
	},
	{
		name: "egress", title: "the egress hook", option: "CONFIG_NETFILTER_EGRESS", partOf: "netdev", probe: (*prober).hasEgressHook,
		absence: warned, effect: slowerGuards,
	},
	{
		name: "bridge", title: "the bridge family", option: "CONFIG_NF_TABLES_BRIDGE", partOf: "inet", probe: (*prober).hasBridge,
		absence: noted, effect: "if the netdev hooks are missing too, an interface on a bridge, such as Docker's, has no guard; " +
			"if the CNI plugin bandwidth shapes such an interface, its guard is inside the container",
	},
	{
		name: "queue", title: "module nft_queue or nfnetlink_queue", option: "CONFIG_NFT_QUEUE, CONFIG_NETFILTER_NETLINK_QUEUE",
		covers: []string{"target", "NFNL_SUBSYS_QUEUE"}, partOf: "inet", probe: (*prober).hasQueue,
		absence: warned, effect: "DNS responses cannot be delayed, so the first packet to an address that is allowed by name may be dropped, " +
			"and the first lookup of an alias denied; sending a denied datagram fails with EPERM",
	},
	{
		name: "reject", title: "module nft_reject_inet", option: "CONFIG_NFT_REJECT", partOf: "inet", probe: (*prober).hasReject,
		absence: warned, effect: "denied connections time out even where policy says reject",
	},
	{
		name: "ct", title: "module nft_ct", option: "CONFIG_NFT_CT", covers: []string{"notrack"}, partOf: "inet", probe: (*prober).hasConntrackRules,
		absence: warned, effect: "the node cannot filter Services, node ports, published ports, its own clients or large AddressGroups, " +
			"so workloads that need it stay unconfirmed; lookups at Docker's resolver cannot be restricted",
	},
	{
		name: "ctnetlink", title: "module nf_conntrack_netlink", option: "CONFIG_NF_CT_NETLINK", covers: []string{"NFNL_SUBSYS_CTNETLINK"},
		partOf: "inet", probe: (*prober).listsConntrack,
		absence: noted, effect: "open connections through a Service or a node port are not closed when their permission is revoked",
	},
	{
		name: "socket", title: "module nft_socket", option: "CONFIG_NFT_SOCKET", partOf: "inet", probe: (*prober).matchesSockets,
		absence: noted, effect: "on a closed node, containers on the host network can still reach the ports of probes",
	},
	{
		name: "rewrite", title: "rewriting of packets", option: "the initial user namespace", partOf: "inet", probe: (*prober).rewritesPackets,
		absence: noted, effect: "lookups cannot be restricted",
	},
	{
		name: "fwd", title: "module nft_fwd_netdev", option: "CONFIG_NFT_FWD_NETDEV", partOf: "netdev", probe: (*prober).forwardsFrames,
		absence: noted, effect: "denied lookups are answered inside the container, so those of a container with a user namespace may stay open",
	},
	{
		name: "offsets", title: "payload offsets above 255", option: "recent stable releases", partOf: "inet", probe: (*prober).hasWideOffsets,
		absence: unlisted, effect: "restricted lookups have a lower limit on the size of a query",
	},
	{
		name: "destroyelem", title: "deletion of missing elements", option: "Linux 6.3", partOf: "inet", probe: (*prober).destroysElements,
		absence: unlisted, effect: "a change is repeated if an element expires during it",
	},
	{
		name: "resize", title: "resizing of sets", option: "recent stable releases", partOf: "inet", probe: (*prober).resizesSets,
		absence: unlisted, effect: "empty sets take more kernel memory",
	},

	{
		name: "diag", title: "module inet_diag or tcp_diag", option: "CONFIG_INET_DIAG", covers: []string{"NETLINK_SOCK_DIAG", "NETLINK_INET_DIAG"},
		probe:   (*prober).listsTCP,
		absence: warned, effect: "alerts name no process, and revoked connections are blocked, but not closed",
	},
	{
		name: "destroy", title: "closing of sockets", option: "CONFIG_INET_DIAG_DESTROY", partOf: "diag", probe: (*prober).closesSockets,
		absence: warned, effect: "revoked connections are blocked, but not closed",
	},
	{
		name: "udpdiag", title: "module udp_diag", option: "CONFIG_INET_UDP_DIAG", partOf: "diag", probe: (*prober).listsUDP,
		absence: noted, effect: "alerts about UDP name no process, and UDP sessions from before the first rules may be learned in reverse",
	},
	{
		name: "packet", title: "packet sockets", option: "CONFIG_PACKET", covers: []string{"AF_PACKET"}, probe: (*prober).hasPacketSockets,
		absence: noted, effect: "alerts cannot capture packets, and application protocols are not detected",
	},
	{
		name: "membarrier", title: "the system call membarrier", option: "CONFIG_MEMBARRIER", covers: []string{"SYS_MEMBARRIER"},
		probe:   (*prober).hasMembarrier,
		absence: unlisted, effect: "a change pauses for 20 ms instead of waiting for the packets in flight",
	},
	{
		name: "bpf", title: "the system call bpf", option: "CONFIG_BPF_SYSCALL", covers: []string{"SYS_BPF"}, probe: (*prober).hasBPF,
		absence: unlisted, effect: "nothing, because no BPF program can then bypass a guard",
	},
}

const slowerGuards = "guards use slower hooks, and only veth interfaces have one: routed ones, and bridged ones if the kernel has the bridge family"

// avoidedFeatures are not used because common kernels lack them. The simulation accepts their names.
var avoidedFeatures = []string{"fib"}

// String returns the title and the option.
func (f kernelFeature) String() string { return f.title + " (" + f.option + ")" }
