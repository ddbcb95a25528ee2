// Package flow turns flow records into a service graph, a baseline and suggested policies.
//
// [Graph.Observe] aggregates records into edges ([Edge]). [Holds] holds suspicious edges, a [Baseline] tracks the
// accepted ones, and [Suggest] generates policies from them. The package performs no I/O and reads no clock. It never
// guesses which end is the client: a record without a direction creates no edge. All of its state is limited, and
// [Stats] counts what the limits drop.
package flow
