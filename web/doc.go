// Package web embeds and serves the service map and authenticates its browser sessions.
//
// The page uses the daemon's API. A [Page] proxies its requests to the daemon's unix socket, so the browser has the
// user's permissions on that socket. [Shared] is for a daemon that is configured to serve the page over the network.
//
// "bulkhead ui" serves the page instead of the daemon, so the kernel identifies the caller and nodes need no additional
// port.
//
// The page has its own layout (src/layout.ts), which takes 2 s for 500 services and 5,000 edges without a GPU. For the
// same graph, Cytoscape.js needs 7.7 s, sigma.js 3.6 s, and dagre and elkjs more than two minutes.
package web
