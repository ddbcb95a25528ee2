package probe

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

var trafficPolicies = []corev1.ServiceExternalTrafficPolicy{
	corev1.ServiceExternalTrafficPolicyCluster,
	corev1.ServiceExternalTrafficPolicyLocal,
}

// createServices creates the server's Services. Only the one with the cluster IP is required.
func (d *deployment) createServices(ctx context.Context) error {
	var s corev1.Service
	if err := d.create(ctx, "services", newService(serverPod, ""), &s); err != nil {
		return err
	}
	d.clusterIPs = parseAddrs(s.Spec.ClusterIPs...)
	d.nodePorts = map[corev1.ServiceExternalTrafficPolicy]int32{}
	d.balancers = map[corev1.ServiceExternalTrafficPolicy][]netip.Addr{}
	firstHost := 1 + rand.IntN(250) // concurrent probes should not share an address
	for i, policy := range trafficPolicies {
		if err := d.createNodePort(ctx, policy); err != nil {
			d.omitted = append(d.omitted, Omission{fmt.Sprintf("node port (%s)", policy), err.Error()})
		}
		if err := d.createBalancer(ctx, policy, firstHost+i); err != nil {
			d.omitted = append(d.omitted, Omission{fmt.Sprintf("load balancer (%s)", policy), err.Error()})
		}
	}
	if err := d.createOutsideName(ctx); err != nil {
		d.omitted = append(d.omitted, Omission{"dnsName rule", err.Error()})
	} else {
		d.outsideName = outsideService
	}
	return nil
}

func (d *deployment) createNodePort(ctx context.Context, policy corev1.ServiceExternalTrafficPolicy) error {
	var s corev1.Service
	err := d.create(ctx, "services", newService(strings.ToLower(string(policy)), policy), &s)
	if err == nil && len(s.Spec.Ports) > 0 {
		d.nodePorts[policy] = s.Spec.Ports[0].NodePort
	}
	return err
}

// createBalancer creates a load balancer of the probe's own class, which cloud providers ignore, and gives it
// documentation addresses. The Service proxy of each node translates them like those of a real one.
func (d *deployment) createBalancer(ctx context.Context, policy corev1.ServiceExternalTrafficPolicy, host int) error {
	s := newService("balancer-"+strings.ToLower(string(policy)), policy)
	s.Spec.Type = corev1.ServiceTypeLoadBalancer
	s.Spec.LoadBalancerClass = new(resolve.ProbeLabel)
	s.Spec.AllocateLoadBalancerNodePorts = new(false)
	if err := d.create(ctx, "services", s, nil); err != nil {
		return err
	}
	var addrs []netip.Addr
	var ingress []object
	for _, a := range parseAddrs(fmt.Sprint("203.0.113.", host), fmt.Sprint("2001:db8:113::", host)) {
		if hasFamily(d.clusterIPs, a) {
			addrs = append(addrs, a)
			ingress = append(ingress, object{"ip": a.String()})
		}
	}
	status := object{"status": object{"loadBalancer": object{"ingress": ingress}}}
	request := restclient.Request{Path: d.path("services/" + s.Name + "/status"), Patch: types.MergePatchType, Body: status}
	err := d.Cluster.Do(ctx, request, nil)
	if err == nil {
		d.balancers[policy] = addrs
	}
	return err
}

// newService returns a Service of the server, with node ports unless policy is empty. TCP and UDP share one node port.
func newService(name string, policy corev1.ServiceExternalTrafficPolicy) *corev1.Service {
	s := &corev1.Service{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Service"},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.ServiceSpec{
			Selector:              map[string]string{"app": "server"},
			IPFamilyPolicy:        new(corev1.IPFamilyPolicyPreferDualStack),
			ExternalTrafficPolicy: policy,
			Ports: []corev1.ServicePort{
				{Name: "tcp", Protocol: corev1.ProtocolTCP, Port: echoPort},
				{Name: "udp", Protocol: corev1.ProtocolUDP, Port: echoPort},
			},
		},
	}
	if policy != "" {
		s.Spec.Type = corev1.ServiceTypeNodePort
	}
	return s
}
