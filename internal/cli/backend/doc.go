// Package backend connects `kubectl bulkhead` to a cluster. A [Cluster] presents three sources as the API of one daemon,
// so that commands and the map need no second code path:
//
//   - Kubernetes objects, to which changes of policies and modes are written with the user's own credentials;
//   - a daemon, for previews, queries and the emergency switch;
//   - ServiceGraphs (package team), for a user who may not reach the daemons.
//
// Package change plans the requests for all of them.
//
// Because the plugin writes the objects, daemons need no permission to write policies. They remember earlier versions
// for rollbacks, because only they see the changes that kubectl makes. For undo, the plugin keeps a journal of its own
// changes, which needs no daemon.
package backend
