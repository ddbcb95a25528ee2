package identity

import "github.com/google/btree"

// tree is a B-tree whose type is hidden from importers.
//
// The compiler instantiates all methods of a generic type again in every package that can reach it, even through
// unexported fields. Nearly all packages reach a View, and its trees would be half of the code compiled for each.
// A method that returns the B-tree would expose it too, and an interface would move each iterator to the heap.
type tree[T any] struct{ hidden any }

func newTree[T any](less func(a, b T) bool) tree[T] { return tree[T]{btree.NewG(degree, less)} }

// items returns the B-tree of t.
func items[T any](t tree[T]) *btree.BTreeG[T] { return t.hidden.(*btree.BTreeG[T]) }

// cloneTree returns a copy that shares its nodes with t until either changes.
func cloneTree[T any](t tree[T]) tree[T] { return tree[T]{items(t).Clone()} }
