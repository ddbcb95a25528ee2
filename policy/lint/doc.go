// Package lint finds likely mistakes in policies, such as ineffective rules, unmatched selectors, overly broad peers
// and unknown names.
//
// [Check] takes a [policy.Set] and an optional [identity.View]; checks that need a view are skipped without one. Each
// [Finding] has the position of the field, a message and a fix. [Checks] lists all checks, and [Report] converts
// findings to SARIF 2.1.0.
//
// The checks avoid false positives. Labels, blocks and ports are compared exactly, and nothing is reported for peers
// that cannot be compared, such as a DNS name and a block. A finding never prevents a policy from being applied. The
// package does no I/O.
package lint
