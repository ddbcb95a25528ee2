package resolve

import (
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// ProbeLabel marks the temporary namespace of "bulkhead doctor --probe".
const ProbeLabel = "bulkhead.dev/probe"

// ProbePrefix begins the name of that namespace. A namespace cannot be renamed, so labeling an existing one hides nothing.
const ProbePrefix = "bulkhead-probe-"

// IsProbeCall reports whether a connection belongs to that probe. There are three cases: a connection between two of its
// pods, a connection to one of its pods from a node or a named network, and a DNS query of one of its pods within the
// cluster. Any other connection with another namespace or an unknown host is reported as usual, despite the label.
func IsProbeCall(client, server identity.Peer, port uint16) bool {
	from := client.Workload
	to := server.Workload
	switch {
	case !isProbePod(to):
		inCluster := to != nil || server.Kind == identity.Resolver
		return isProbePod(from) && port == identity.DNSPort && inCluster
	case from != nil:
		return from.Namespace == to.Namespace
	}
	return client.Kind == identity.Node || client.Kind == identity.Network // other nodes have the kind Network
}

func isProbePod(w *identity.Workload) bool {
	return w != nil && w.NamespaceLabels[ProbeLabel] == "true" && strings.HasPrefix(w.Namespace, ProbePrefix)
}
