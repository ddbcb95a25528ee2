// Package reach computes how connectivity differs between two sets of policies. [DiffViews] compares compiled entries
// instead of trying ports: all protocols and ports form one number line, of which each end allows some ranges. Unowned
// addresses are divided into cells by the policies' blocks, and workloads that no selector, block or named port
// distinguishes are evaluated once.
//
// The package does no I/O.
package reach
