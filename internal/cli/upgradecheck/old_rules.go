package upgradecheck

import (
	"net/netip"
	"strings"
)

// Daemons before v0.5.0 have no API for the resolvers of a workload or the addresses of their node. This file reads both
// from their output of "bulkhead rules --guard", which no longer changes. Nothing else may depend on that text.

// oldRules are the facts in the rules of one workload.
type oldRules struct {
	resolvers      []netip.Addr // its own and the configured ones
	resolversKnown bool         // the rules of a workload without a guard need not list them
	nodeAddrs      []netip.Addr // the addresses that the daemon calls "node"; listed only where they are allowed
}

func parseOldRules(text string) (out oldRules) {
	inResolvers := false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "# in the node's namespace" {
			out.resolversKnown = true
		}
		if strings.HasSuffix(line, "{") {
			inResolvers = line == "set resolvers4 {" || line == "set resolvers6 {"
			out.resolversKnown = out.resolversKnown || inResolvers
		}
		first, _, _ := strings.Cut(strings.TrimPrefix(line, "elements = { "), " ")
		a, err := netip.ParseAddr(strings.TrimSuffix(first, ","))
		if err != nil {
			continue
		}
		if inResolvers {
			out.resolvers = append(out.resolvers, a)
		}
		if strings.HasSuffix(line, " # node") {
			out.nodeAddrs = append(out.nodeAddrs, a)
		}
	}
	return out
}
