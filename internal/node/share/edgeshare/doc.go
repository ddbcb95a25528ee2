// Package edgeshare encodes the learned edges of a node as entries of its gossip state, and combines those of all nodes.
//
// Replicas repeat the same calls on many nodes, so a node publishes an edge in one of two forms:
//
//   - A description is the whole edge. It is published only if it adds details, such as a workload or an address, to the
//     descriptions of other nodes (details.go).
//   - A row has only the key, the counts and the times, in about a twentieth of the bytes (rows.go).
//
// A row is a valid edge by itself. Counts and the last use therefore need no query, and outlast their node whatever happens
// to the description. A node whose details are no longer described publishes them again.
//
// Nodes that describe an edge concurrently are ranked by a hash. The first adds the workloads of the others to its
// description, and a node withdraws its own only in favor of those that rank before it, so one always stays.
//
// Earlier releases skip rows. While one of them is a member, every node publishes descriptions only.
//
// [Own] decides what a node publishes, and [Index] has what all nodes have published.
package edgeshare
