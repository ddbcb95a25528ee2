// Package ruleset compiles the [Spec] of a workload to nftables tables, and orders the changes from one [Ruleset] to
// another. It performs no I/O. The node filter and traces build their rules from the same fragments.
//
//	spec.go, compile.go, next.go          a Spec becomes tables, whole or incrementally
//	compile_shape.go                      the properties of a Spec that determine its chains, which equal shapes share
//	namespace_base.go                     the base chains of the namespace, in which packets start
//	namespace_chains.go, boundary.go      the chains in the workload's namespace
//	seen.go, udp_replies.go, reply_*.go   the chains that record connections and admit responses
//	guard*.go, fragments.go, icmp_*.go    the guard, which filters every frame that the workload sends
//	deny.go, reject.go, dns_*.go          denials, their responses, and permissions by DNS name
//	query_*.go                            the rules that restrict DNS lookups, in the namespace and on the node
//	match.go, lookup.go                   rule fragments
//	sets.go, set_*.go, peer_*.go          sets, their elements, and groups of similar peers
//	layout*.go, inline_*.go               the sets that are omitted to save memory, and the rules that replace them
//	difference.go                         the elements that change between two versions of the entries
//	transition.go                         the order of the transactions of a change
//	permissions.go, revocation.go         the verdicts of a Spec for open connections
//
// Spec, Interface and Ruleset are public through aliases in package firewall. Operations on them that other programs
// do not need are therefore functions and not methods.
//
// # Replies
//
// The rules use no connection tracking: a reply to a peer and local port passes if ingress allows that pair. No table
// can keep a revoked connection alive, and the NAT of a mesh is not affected.
//
// Isolated egress with open ingress needs state (the set served4), or else every packet would pass as a reply. The set
// keeps clients for 180 s (UDP) or 24 h (TCP). A TCP connection whose peer is silent for 24 h is cut if the workload
// sends first.
//
// A full reply set degrades instead of denying (reply_overflow.go). One element stands for all connections of a client
// to a port, so a FIN cannot shorten its life. The daemon removes closed clients when a set overflows.
//
// The seen sets give the direction of UDP: a datagram is a reply if the set of the opposite direction has its mirror
// image. The key omits the client's port, because a busy server would fill the set.
//
// # Denials
//
// Denied datagrams go to a queue without a reader. A drop at the output hook makes send fail with EPERM, which programs
// do not see under other engines. A container that binds the queue still meets the guard.
//
// # Sets
//
// ICMP types have their own sets. In a set of ports, an echo request would match port 2048.
//
// Large groups of peers are address sets. They are derived from the compiled entries and not from selectors, so they
// cannot change a verdict. The node's table for masqueraded clients shares them between workloads. Guards do not,
// because a set belongs to one table. In a table with 110 guards, the kernel takes 1.8 times as long to add another as
// in a table of its own, and every ADD would wait for that. Rebuilding a damaged table would also affect every pod.
// Sharing would save about 85 bytes for each egress peer of each local pod.
package ruleset
