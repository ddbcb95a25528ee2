// Package server serves the API on a Unix socket, with JSON responses and server-sent events for streams. Its main
// types are [Server] and [Backend], which the daemon implements.
//
// The server authorizes callers by their peer credentials, limits bodies, queues, streams and durations, and rejects
// unknown fields and parameters. It does not interpret the responses.
package server
