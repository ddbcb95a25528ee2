// Package api defines the types of the daemon's HTTP API and provides a client for its Unix socket. It imports only the
// standard library, because the CNI plugin links it. The server is in api/server.
package api
