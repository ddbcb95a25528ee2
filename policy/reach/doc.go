// Package reach computes how connectivity differs between two sets of policies. [DiffViews] takes the parties that
// policies distinguish, and the verdicts of each end for all ports, from the engine that also previews changes. It adds
// what that leaves apart: it combines both ends of a connection, and counts workloads.
//
// The cost follows the rules and the differences, not the number of pairs. The package does no I/O.
package reach
