// Package web embeds and serves the service map and authenticates its browser sessions.
//
// The page uses the daemon's API. A [Page] proxies its requests to the daemon's unix socket, so the browser has the
// user's permissions on that socket. [Shared] is for a daemon that is configured to serve the page over the network.
//
// "bulkhead ui" serves the page instead of the daemon, so the kernel identifies the caller and nodes need no additional
// port.
//
// The page lays out the map with elkjs, in a worker. Its time grows quickly with the number of lines, so it gets only
// what is open, and a limited number of lines (src/arrange.ts). elkjs is under the Eclipse Public License 2.0, which
// allows shipping it with Apache-2.0 code if its license and the location of its source go with it. It is therefore a
// separate, unmodified file, and dist/licences.md is part of every release artifact.
package web
