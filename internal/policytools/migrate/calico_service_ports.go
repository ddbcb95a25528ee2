package migrate

import (
	"cmp"
	"math"
	"slices"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// calicoServicePorts returns the target ports of a destination Service, to which Calico limits the rule.
// A native peer does that by itself only for Services without a selector.
func (r ruleContext) calicoServicePorts(v value, protocol identity.Protocol) ([]policy.Port, bool) {
	ref := calicoService(v)
	s := r.find("Service", ref.Namespace, ref.Name)
	switch {
	case isAPIService(ref.Namespace, ref.Name):
		return wholeProtocol(protocol), true
	case s == nil:
		return wholeProtocol(protocol), r.ignore(v, "the Service's ports are unknown; add the Service with -f")
	case !s.root.get("spec").get("selector").filled():
		return wholeProtocol(protocol), true
	}
	var out []policy.Port
	for _, port := range s.root.get("spec").get("ports").items() {
		own := identity.TCP
		if p := port.get("protocol"); p.filled() {
			own = protocolOf(p)
		}
		if protocol == identity.AnyProtocol || protocol == own {
			target := intstr.Parse(cmp.Or(port.get("targetPort").scalar(), port.get("port").scalar()))
			out = append(out, r.targetPorts(v, s, policy.Port{Protocol: own, Port: &target})...)
		}
	}
	return out, len(out) > 0
}

// targetPorts resolves a named target port for a Service's pods on the host network, which are matched by address.
func (r ruleContext) targetPorts(v value, service *object, target policy.Port) []policy.Port {
	out := []policy.Port{target}
	if target.Port.Type != intstr.String {
		return out
	}
	onHost, others := r.backends(service)
	if len(onHost) == 0 {
		return out
	}
	if len(others) > 0 && !r.ignore(v, "a named target port cannot be resolved for pods of both the host network and the pod network") {
		return out
	}
	for _, n := range containerPorts(onHost, target.Port.StrVal) {
		out = append(out, portRange(target.Protocol, n, n))
	}
	return out
}

// containerPorts returns the distinct numbers that a port name has in the pods, sorted.
func containerPorts(pods []*object, name string) []int {
	var numbers []int
	for _, pod := range pods {
		for _, container := range pod.root.get("spec").get("containers").items() {
			for _, port := range container.get("ports").items() {
				if port.get("name").text() == name {
					number := port.get("containerPort")
					numbers = append(numbers, number.number(number.scalar(), math.MaxUint16))
				}
			}
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}
