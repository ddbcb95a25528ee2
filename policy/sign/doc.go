// Package sign signs and verifies policies with ed25519, so that nodes can accept them from
// untrusted peers. Its main types are [Signature], [Trust] and [Order].
//
// A signature is an annotation that covers a document's values, but not its comments, the order of
// its keys, or the fields that an API server adds. Its time serves as a serial number: the later of
// two signed versions wins, so an old one cannot be replayed. Removals and mode changes are signed
// documents too (see [Order]).
//
// The package keeps no state; the cluster stores the serials.
//
// A policy carries its own signature, because that of a node would not help if the node is compromised.
package sign
