package policy

import (
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/intstr"
)

// refusedByServer returns the errors that the API server reports but [check] does not. It applies
// only to user files, because policies that earlier versions stored must stay readable.
func refusedByServer(apiVersion string, p *Policy) []problem {
	c := &checker{}
	if !isCluster(p.Kind) {
		return nil
	}
	for i, r := range p.Spec.Egress {
		at := fmt.Sprintf("spec.egress[%d]", i)
		unnamedPorts := slices.ContainsFunc(r.Peers, lacksPortNames)
		for j, port := range r.Ports {
			if port.Port != nil && port.Port.Type == intstr.String && unnamedPorts {
				c.add(fmt.Sprintf("%s.ports[%d].port", at, j),
					"port name %q: networks, nodes and domain names have no ports with names; write the number", port.Port.StrVal)
				break // report the name once, although it was expanded to one port per protocol
			}
		}
		for j, x := range r.Peers {
			if apiVersion != ClusterGroup+"/v1beta1" || x.IPBlock == nil {
				continue
			}
			if cidr, err := netip.ParsePrefix(x.IPBlock.CIDR); err == nil && cidr != cidr.Masked() {
				c.add(fmt.Sprintf("%s.to[%d].ipBlock.cidr", at, j), "%s has host bits set; write %s", cidr, cidr.Masked())
			}
		}
	}
	return c.bad
}

// lacksPortNames reports whether a peer of a cluster-wide policy selects anything other than pods.
func lacksPortNames(x Peer) bool {
	kind := x.Kind()
	return kind == PeerIPBlock || kind == PeerNodes || kind == PeerDNSName
}
