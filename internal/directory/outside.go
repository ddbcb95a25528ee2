package directory

import "net/netip"

// These addresses stand for outside hosts in evaluations of policy. They are never contacted.
var (
	// SomeWorld and SomeWorld6 stand for "world". They are reserved for documentation (RFC 5737, RFC 3849).
	SomeWorld, SomeWorld6 = netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8::1")

	// SomeHost and SomeHost6 stand for the unknown addresses of a DNS name. They are former ones of example.com, because
	// lists of denied ranges often have those for documentation, to which no real name leads.
	SomeHost, SomeHost6 = netip.MustParseAddr("93.184.216.34"), netip.MustParseAddr("2606:2800:220:1:248:1893:25c8:1946")
)
