// Package identity maps labels to identities, addresses to workloads, and Service addresses to backends. Its main types
// are [Workload], [Service], [Index] and the immutable [View] that policy and the flow graph read. [View.Resolve]
// determines what an address, a protocol and a port lead to.
//
// The package does no I/O and imports no other package of this project.
//
// The address alone does not identify a peer: it can be a node, a Service, a resolver and a metadata server, depending
// on the port.
//
// Views share unchanged data: copy-on-write B-trees, lists in chunks of about 128 entries, and long lists of a label
// that are merged only when they are read. The list of all workloads is the only long one that each change copies.
package identity
