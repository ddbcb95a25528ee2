package probe

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// outsideService is a headless Service, through which the cluster's own DNS gives a name to an address outside the cluster.
const outsideService = "outside"

// createOutsideName creates that Service and its endpoint.
func (d *deployment) createOutsideName(ctx context.Context) error {
	i := slices.IndexFunc(resolve.ProbeHosts, func(a netip.Addr) bool { return len(d.clusterIPs) > 0 && a.Is4() == d.clusterIPs[0].Is4() })
	host := resolve.ProbeHosts[max(i, 0)]
	family := "IPv6"
	if host.Is4() {
		family = "IPv4"
	}

	service := newService(outsideService, "")
	service.Spec.Selector, service.Spec.IPFamilyPolicy, service.Spec.ClusterIP = nil, nil, "None"
	if err := d.create(ctx, "services", service, nil); err != nil {
		return err
	}
	return d.Cluster.Do(ctx, restclient.Request{
		Method: http.MethodPost, Path: "/apis/discovery.k8s.io/v1/namespaces/" + d.namespace + "/endpointslices",
		Body: object{
			"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": family,
			"metadata":  object{"name": outsideService, "labels": object{"kubernetes.io/service-name": outsideService}},
			"endpoints": []object{{"addresses": []netip.Addr{host}}},
			"ports":     []object{{"name": "udp", "protocol": "UDP", "port": echoPort}},
		},
	}, nil)
}

// completeOutsideName adds the cluster's domain to the name, if it exists.
func (d *deployment) completeOutsideName(ctx context.Context) {
	if d.outsideName == "" {
		return
	}
	out, err := d.Cluster.Exec(ctx, d.namespace, serverPod, container, "bulkhead", AgentCommand, "domain")
	if err != nil { // an older image, which cannot make these calls either
		d.outsideName = ""
		d.omitted = append(d.omitted, Omission{"dnsName rule", err.Error()})
		return
	}
	d.outsideName += "." + d.namespace + ".svc." + cmp.Or(strings.TrimSpace(string(out)), "cluster.local")
}

// namePaths returns the paths that depend on DNS names, from one client.
func (d *deployment) namePaths(prefix, client string) []path {
	from := d.namespace + "/" + client
	paths := []path{{
		name: prefix + "denied lookup (blocked once enforced)", kind: deniedLookup, client: client, from: from, to: resolve.ProbeLookup,
		call: call{Protocol: api.ProtocolLookup, Address: netip.AddrPortFrom(d.serverAddrs[0], identity.DNSPort).String()},
	}}
	if d.outsideName != "" {
		paths = append(paths, path{
			name: prefix + "dnsName rule", kind: byName, client: client, from: from, to: d.outsideName, port: echoPort,
			call: call{Protocol: protocolName, Address: net.JoinHostPort(d.outsideName+".", strconv.Itoa(echoPort))},
		})
	}
	return paths
}

// namesPolicy returns the policy of those paths.
func namesPolicy(ph phase, outsideName string) object {
	spec := object{"podSelector": object{"matchLabels": object{"app": "client"}}, "isolate": false, "lookups": object{}}
	if outsideName != "" && ph.ingress && ph.egress {
		delete(spec, "isolate")
		spec["policyTypes"] = []string{"Egress"}
		spec["egress"] = []object{{"to": []object{{"dnsName": outsideName}}, "ports": []object{{"protocol": "UDP", "port": echoPort}}}}
		spec["onDeny"] = "Reject" // a dropped datagram would look as if it was sent
	}
	return spec
}
