// Package alert detects suspicious connections, deduplicates the resulting alerts and dispatches them.
//
// A [Dispatcher] owns the one goroutine: it hands cases to [Judge], what Judge says to [Folder], and
// what is left to each [Sink]. Judge and Folder are pure but for their clock, which tests set. No
// queue, map or file here grows with an attacker; what a bound cost is counted ([Stats]).
//
// Severities:
//
//	critical  tamper, cluster, state
//	high      port-scan, dns-tunnel, lateral-movement, beacon, spoof, raw-socket, bound; a connection to a cloud's metadata address
//	medium    denied and stopped, new-edge, new-destination, volume
//	low       denied by policy but let through by mode alert: most often a rule that is missing; shadow, expired
package alert
