// Package gossip replicates identities, policies, modes and learned edges between nodes without a central server. It
// uses memberlist (SWIM with Lifeguard) for membership and transport, and implements the replication itself.
//
// There are two kinds of state:
//
//   - A [NodeState] has one node's entries of one kind, such as its endpoints or its learned edges. Only its owner
//     writes it. Each change gets a sequence number and a [Head], in which the owner signs a hash of all entries, so
//     any node can forward the state and none can alter it.
//   - [ReplicatedKeys], such as policies and modes, belong to the cluster. Any node can write them. The write with
//     the later [Timestamp] wins everywhere, and deletions leave tombstones.
//
// Changes are broadcast. A change that is too large for a packet, or was missed, is fetched: two nodes compare a digest
// of a few bytes, then the hashes of buckets, and transfer only what differs. The keys that one call of [State.Put]
// writes appear on every node together, and never before the writes that their node had seen (bundle.go). Members with
// protocol 1 send and receive keys one by one.
//
// Members do not trust each other. Each node signs its own state and metadata. [StateConfig].Check accepts and ranks
// writes to replicated keys, regardless of their sender. [Claims] decides which node owns an address. The amount of
// data that one node can make others store is limited. A message that no correct member would send is rejected,
// counted, and reported as an [Alarm].
//
// The package treats values as bytes, and knows nothing about policies or nftables.
//
// The full state exchange of memberlist is not used, because it would grow with the cluster.
//
// A wrong clock affects only the keys that it wrote (clock.go). Timestamps follow the wall clock and exceed that of the
// key's previous write. A clock for all keys would stay ahead on every node, and the side of a partition with more
// writes would win.
package gossip
