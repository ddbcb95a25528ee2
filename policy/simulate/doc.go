// Package simulate evaluates observed edges against proposed policies: [Compare] reports the edges that would break or
// open, and the unused rules. Its main types are [Edge], [World] and [Report].
//
// The package does no I/O. The caller supplies the edges, and combines policy and modes into an outcome.
package simulate
