// Package publish lets the elected daemon write the edges of each service to a ServiceGraph object in the service's
// namespace. Teams read these objects under ordinary RBAC, and a new leader restores lost edges from them.
//
// Serving teams through an aggregated API server would give current data, but its failure blocks discovery and
// namespace deletion. Objects need only RBAC, and they outlive the nodes. They carry the daemon's conclusions about the
// rest of the cluster (selectors, shared services, the decisions of other policies) instead of the facts behind them,
// so the plugin runs the daemon's generate and preview code without seeing other namespaces.
//
// Unchanged objects are not written, so one Lease shows that they are current. Each round compares all services and
// lengthens the interval instead of tracking changes, because a verdict can depend on any label or policy.
package publish
