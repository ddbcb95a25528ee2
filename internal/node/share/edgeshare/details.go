package edgeshare

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
)

// detailsOf returns the fields of an edge that a row omits, and that one node may describe for all.
func detailsOf(e *flow.Edge) *flow.Edge {
	out := usersOf(e)
	out.VIPs, out.Names, out.Addrs = e.VIPs, e.Names, e.Addrs
	out.Process, out.Application = e.Process, e.Application
	return out
}

// usersOf returns the details that differ between replicas. Only these are copied from other descriptions: addresses and
// names become rules, so they must end when the node that saw them forgets them.
func usersOf(e *flow.Edge) *flow.Edge {
	return &flow.Edge{Key: e.Key, Clients: e.Clients, Servers: e.Servers, Times: e.Times}
}

// needsDescription reports whether an edge has a field that no row carries, and that must not depend on another node.
func needsDescription(e *flow.Edge) bool {
	return e.Held != "" ||
		!e.Decision.Modified().IsZero() ||
		!e.Acknowledged.IsZero() ||
		!e.PodAddrAt.IsZero() ||
		e.Process.NotInImage != "" ||
		e.Unanswered() || // the review finds probes by the times of its clients
		e.Labelled ||
		e.First.IsZero() ||
		e.Last.IsZero()
}

// adds reports whether an edge has details that known lacks. known is nil if no node describes the edge.
func adds(e, known *flow.Edge) bool {
	if known == nil {
		return true
	}
	both := union(known, e)
	return namedCount(both.Clients) > namedCount(known.Clients) ||
		namedCount(both.Servers) > namedCount(known.Servers) ||
		len(both.Times) > len(known.Times) ||
		exceeds(both.VIPs, known.VIPs) ||
		exceeds(both.Names, known.Names) ||
		exceeds(both.Addrs, known.Addrs) ||
		both.Process.Command != known.Process.Command ||
		both.Application.Name != known.Application.Name
}

// union merges two edges without modifying them.
func union(a, b *flow.Edge) flow.Edge {
	out := flow.Edge{Key: a.Key}
	out.Merge(a)
	out.Merge(b)
	return out
}

// namedCount returns the number of workloads, up to the first that a description does not name.
func namedCount(l flow.Earliest[flow.Member]) int {
	if l.More {
		return resolve.NamedMembers + 1
	}
	return min(len(l.Items), resolve.NamedMembers+1)
}

type listed[T any] interface {
	comparable
	Compare(T) int
}

// exceeds reports whether a list has a value that another lacks.
func exceeds[T listed[T]](list, other flow.Earliest[T]) bool {
	for _, item := range list.Items {
		if !slices.ContainsFunc(other.Items, func(o flow.Seen[T]) bool { return o.What == item.What }) {
			return true
		}
	}
	return list.More && !other.More
}

// ranksBefore orders the nodes that describe an edge. The order differs between edges, so that all nodes share the work.
func ranksBefore(node, other, id string) bool {
	a, b := sha256.Sum256([]byte(node+" "+id)), sha256.Sum256([]byte(other+" "+id))
	return bytes.Compare(a[:], b[:]) < 0
}
