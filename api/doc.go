// Package api defines the types of the daemon's HTTP API and provides a client for its unix socket. The CNI plugin
// links it: it imports the standard library only. The server is in api/server.
package api
