// Package nftnames has the table names, set names, log prefixes and set sizes that the rules of Bulkhead and their
// readers share.
package nftnames

import (
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Table names and log parameters.
const (
	// TableName is the inet table in a workload's namespace.
	TableName = "bulkhead"
	// GuardPrefix starts the name of a guard's table. The name of the host's interface follows it.
	GuardPrefix = "bulkhead-"

	// LogGroup is the NFLOG group of every log rule, in the workloads' namespaces and the node's.
	LogGroup = 4711
	// LogSnapLen is how many bytes of a packet a log message carries: enough for IPv6 with
	// extension headers and a transport header.
	LogSnapLen = 128
)

// Log prefixes. The namespace logs "allow", "alert" and "deny" for the first packet of each peer, protocol and server
// port. The guard logs "spoof" and "raw", with the host's end of the veth as indev and a payload that starts at the
// network header. A guard inside the namespace logs to the namespace's group instead, with outdev and a payload that
// starts at the Ethernet header.
const (
	PrefixOutAllow = "bh out allow"
	PrefixOutAlert = "bh out alert"
	PrefixOutDeny  = "bh out deny"
	PrefixInAllow  = "bh in allow"
	PrefixInAlert  = "bh in alert"
	PrefixInDeny   = "bh in deny"
	PrefixSpoof    = "bh spoof"
	PrefixRaw      = "bh raw"

	PrefixForeign = "bh foreign" // like PrefixSpoof, for a frame that was allowed to pass
)

// Named counters in the table [TableName].
const (
	CounterOverflow = "overflow" // packets that a seen or denied set refused, and that added no key to its spare set
	CounterStray    = "stray"    // segments of a workload without a guard that belong to no allowed connection
)

// Named counters of a guard. They also count the frames that exceed the log's rate limit.
const (
	CounterSpoofed = "spoofed" // dropped frames with a foreign source
	CounterRaw     = "raw"     // dropped frames that bypassed the rules in the namespace
	CounterLate    = "late"    // the resets that the kernel sends for revoked connections
)

// Limits of the sets that packets fill. A full seen, denied or cache set does not affect verdicts, and a full reply
// set falls back to less precise records.
const (
	SeenSize         = 65535
	DeniedSize       = 4096
	SpareSize        = 1024
	UDPPendingSize   = 65535
	ReplyAllowedSize = 65535
	UDPCacheSize     = 65535
	SeenTimeout      = 60  // seconds after which an edge is logged again
	DeniedTimeout    = 60  // seconds
	UDPCacheTimeout  = 30  // seconds after which an allowed UDP flow is evaluated again
	UDPTimeout       = 180 // seconds that a response may take; a cached request does not restart this timeout
)

// SeenSet returns the name of the dynamic set of allowed connections in one direction and family (4 or 6), in the table
// [TableName]. The key is peer . protocol . server port, each part padded to four bytes. Elements count new connections
// (TCP SYN, SCTP INIT), echo requests, and evaluated UDP requests: the first two of a flow, and then one per
// [UDPCacheTimeout].
//
// For ICMP and ICMPv6 the third part is type × 256 + code. For protocols without ports it is bytes 2 and 3 of the
// payload, and has no meaning.
func SeenSet(dir policy.Direction, family int) string { return dirSet("seen", dir, family) }

// DeniedSet returns the name of the dynamic set of denied connections, or of alerted ones in alert mode. It has the key
// of [SeenSet], and counts packets.
func DeniedSet(dir policy.Direction, family int) string { return dirSet("denied", dir, family) }

const spareSuffix = "_spare"

// SpareSet returns the name of the set that takes the keys that a set with counters refuses. It has no counters.
//
// The counter of a new element comes from a small reserve of per-CPU memory, which all namespaces share and the kernel
// refills asynchronously. A burst of new peers in one container can therefore make an insertion fail in another, even
// if that set is empty.
//
// Source: nft_counter_clone in net/netfilter/nft_counter.c, and pcpu_balance_populated in mm/percpu.c.
func SpareSet(counted string) string { return counted + spareSuffix }

// IsSpareSet reports whether a name is a result of [SpareSet].
func IsSpareSet(name string) bool { return strings.HasSuffix(name, spareSuffix) }

// IsDeniedSet reports whether a name is a result of [DeniedSet], or that of its spare set.
func IsDeniedSet(name string) bool { return strings.HasPrefix(name, "denied_") }

func dirSet(kind string, dir policy.Direction, family int) string {
	direction := "_out"
	if dir == policy.Ingress {
		direction = "_in"
	}
	if family == 6 {
		return kind + direction + "6"
	}
	return kind + direction + "4"
}

// SeenTime is [SeenTimeout] as a duration.
const SeenTime = SeenTimeout * time.Second

// PortsPrefix starts the names of the sets that allow replies by port when a reply set is full.
const PortsPrefix = "ports_"
