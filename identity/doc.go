// Package identity maps labels to identities, addresses to workloads, and Service addresses to backends. Its main types
// are [Workload], [Service], [Index] and the immutable [View] that policy and the flow graph read. [View.Resolve]
// determines what an address, a protocol and a port lead to.
//
// The package does no I/O and imports no other package of this project.
package identity
