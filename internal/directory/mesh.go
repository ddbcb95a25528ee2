package directory

import (
	"cmp"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// TunnelPort is the port of HBONE, on which ztunnel carries all TCP between the members of an ambient mesh.
const TunnelPort = 15008

// InAmbientMesh reports whether ztunnel carries the traffic of a pod. Istio and Calico enroll pods and namespaces with
// Istio's label, and that of the pod takes precedence. Istio leaves out a pod with a sidecar, which its injector labels.
// Cilium enrolls only whole namespaces.
func InAmbientMesh(pod, namespace identity.Labels) bool {
	const istio, cilium = "istio.io/dataplane-mode", "io.cilium/mtls-enabled"
	_, sidecar := pod["security.istio.io/tlsMode"]
	return cmp.Or(pod[istio], namespace[istio]) == "ambient" && !sidecar || namespace[cilium] == "true"
}
