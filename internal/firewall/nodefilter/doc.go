// Package nodefilter applies the policies of local workloads where only the node knows both ends of a connection.
//
// A [Filter] has three tables in the node's namespace. Each exists only while it is needed:
//
//	masquerade*.go  ingress policy for clients whose address the node replaces with its own
//	published.go    ingress policy for clients of a proxy that listens on a port of the node
//	backends.go     egress policy for the backend that a Service address is translated to
//
// The tables stay active while no daemon runs. The next Filter inherits their rules, and keeps those of an address or
// a port until a workload claims it or [Filter.Prune] discards it.
package nodefilter
