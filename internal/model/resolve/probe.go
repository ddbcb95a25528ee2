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
// a node or named network. The label therefore hides nothing that involves another namespace or an unknown host.
func IsProbeCall(client, server identity.Peer) bool {
	to := server.Workload
	if to == nil || to.NamespaceLabels[ProbeLabel] != "true" || !strings.HasPrefix(to.Namespace, ProbePrefix) {
		return false
	}
	if from := client.Workload; from != nil {
		return from.Namespace == to.Namespace
	}
	return client.Kind == identity.Node || client.Kind == identity.Network // another node
}
