// Package sources decides which source addresses a workload may use besides its own.
//
// A [Protector] computes the addresses that the guards of workloads in learn and alert mode protect from frames
// with a foreign source. [Granted] resolves the grants of cluster-wide policies, and [Identities] gives a shared
// address the identity of its service. Spoof alerts record the frames that were seen: [Propose] derives grants
// from them, and [Breaks] lists those that a change would drop.
package sources
