package resolve

import (
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// ProbeLabel marks the temporary namespace of "bulkhead doctor --probe".
const ProbeLabel = "bulkhead.dev/probe"

// ProbePrefix begins the name of that namespace. A namespace cannot be renamed, so labeling an existing one hides nothing.
const ProbePrefix = "bulkhead-probe-"

// IsProbeCall reports whether a connection belongs to that probe: it goes to one of its pods, from another one or from
// a node or named network, or it is a DNS query of such a pod within the cluster. The label hides nothing else that
// involves another namespace, and nothing that involves an unknown host.
func IsProbeCall(client, server identity.Peer, port uint16) bool {
	from := client.Workload
	to := server.Workload
	switch {
	case !isProbePod(to):
		return isProbePod(from) && port == identity.DNSPort && (to != nil || server.Kind == identity.Resolver)
	case from != nil:
		return from.Namespace == to.Namespace
	}
	return client.Kind == identity.Node || client.Kind == identity.Network // another node
}

func isProbePod(w *identity.Workload) bool {
	return w != nil && w.NamespaceLabels[ProbeLabel] == "true" && strings.HasPrefix(w.Namespace, ProbePrefix)
}
