// Package dnsgate holds a workload's DNS responses until the addresses in them are allowed.
//
// [Answers] reads responses from the queue in the workload's namespace and compares them with the guard's log, which
// the container cannot forge. Responses of Docker's embedded resolver are compared with those that the node received.
// [Names] tracks the allowed addresses and computes the changes to the workload's sets.
//
// Responses wait in a kernel queue because a proxy would need configuration in each container, and a copy of the
// response would arrive too late.
//
// A response that dockerd forwards from the host is read there, with raw sockets, which need no table on the node
// (embedded.go). Its copy in the container waits in the queue, but only selects a response of the host by ID and name.
// A lookup by the daemon could return other addresses.
package dnsgate
