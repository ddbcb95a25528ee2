// Package firewall compiles the [Spec] of a workload to a [Ruleset] and applies it to the workload's network
// namespace and to the guard on the host end of its veth. It works with addresses, protocols and ports only, and uses
// neither connection tracking nor packet marks inside containers.
//
//	compile.go, namespace_chains.go, guard*.go   build the tables; testdata has them in nft syntax
//	match.go, lookup.go, sets.go                 the expressions and sets that rules are made of
//	peer_*.go                                    replace the elements of many similar peers by groups
//	apply.go, transition.go                      order the transactions of a change
//	end_connections.go, udp_state.go             end connections that are no longer allowed
//	check.go, takeover.go, standby.go            verify the rules and keep them across restarts
//	kernel_*.go                                  probe the kernel and choose fallbacks
//	masquerade*.go, backends*.go                 tables on the node, around NAT
//	trace*.go                                    follow one packet through all tables
//
// The nftables model and its netlink encoding, the flow log and the namespace watch are packages under
// internal/kernel; aliases.go exports their public types.
package firewall
