// Package simulate evaluates observed edges against proposed policies: [Compare] reports the edges that would break
// or open and the unused rules. Its main types are [Edge], [World] and [Report].
//
// It is pure: where edges come from, and how a verdict is made of policy and modes, is the caller's.
package simulate
