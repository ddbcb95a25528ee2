// Package suite runs probes and policy tests without a daemon. [Cluster] resolves names and evaluates a connection as
// the nodes of both ends would. [ParseProbes] and [Answer] handle the lab's probes.json, and [Parse] and [File.Run] the
// test files that a repository keeps beside its policies.
//
// The package does no I/O, and all verdicts come from policy.Set.
package suite
