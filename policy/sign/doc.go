// Package sign signs and verifies policies with ed25519, so that nodes can accept them from untrusted peers. Its main
// types are [Signature], [Trust] and [Order].
//
// A signature is an annotation of the document and covers what the document says, not how it is
// written: comments, the order of keys, and what an API server adds do not matter, every value does. It
// holds when it was made, as a serial: of two signed versions of one policy the later one holds, so that
// an old one cannot be played again. What takes a policy away, or sets a mode, is a signed document as
// well (see [Order]).
//
// It reads and writes text and keeps no state; who remembers the serials is the cluster.
package sign
