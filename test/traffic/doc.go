// Package traffic tests that allowed traffic passes while a cluster changes. It sends real packets between two nodes,
// over IPv4 and IPv6.
package traffic
