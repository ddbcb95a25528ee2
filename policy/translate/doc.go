// Package translate converts policies between kinds and reports the fields that cannot be converted.
//
// [Convert] converts a [policy.Policy] to the native kind, NetworkPolicy or ClusterNetworkPolicy. It omits what the
// target kind cannot express, but never leaves an empty list of peers or ports, which would match everything. Each
// omission is a [Loss] with its position, the reason and the closest alternative. A conversion without losses gives the
// same verdict for every connection.
//
// [Uses] lists the fields of a policy that engines handle differently. [Engines] has the known behavior of each engine,
// with a source for every statement (engines.yaml).
//
// The package does no I/O and evaluates no policy.
package translate
