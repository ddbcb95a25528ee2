package live

import (
	"strings"
)

// Kind is what one reflector follows.
type Kind string

// The kinds that are followed, by their names in the API.
const (
	Namespaces             Kind = "namespaces"
	Nodes                  Kind = "nodes"
	Services               Kind = "services"
	EndpointSlices         Kind = "endpointslices"
	Pods                   Kind = "pods"
	NetworkPolicies        Kind = "networkpolicies"
	ClusterNetworkPolicies Kind = "clusternetworkpolicies"
	Policies               Kind = "policies"

	globalPolicies               Kind = "globalpolicies"
	addressGroups                Kind = "addressgroups"
	adminNetworkPolicies         Kind = "adminnetworkpolicies"
	baselineAdminNetworkPolicies Kind = "baselineadminnetworkpolicies"
)

// Kinds lists all of them.
func Kinds() []Kind {
	return []Kind{Namespaces, Nodes, Services, EndpointSlices, Pods, NetworkPolicies, ClusterNetworkPolicies, Policies,
		globalPolicies, addressGroups, adminNetworkPolicies, baselineAdminNetworkPolicies}
}

// place is where the API has a kind.
type place struct {
	group    string
	versions []string // that we read, the best first
	kind     string   // of one object
	selector string   // of labels
	custom   bool     // comes with a CustomResourceDefinition, which may not be there
}

var places = map[Kind]place{
	Namespaces: {"", []string{"v1"}, "Namespace", "", false},
	Nodes:      {"", []string{"v1"}, "Node", "", false},
	Services:   {"", []string{"v1"}, "Service", "", false},
	// Who is behind a Service with a selector its labels tell; the controller's slices of those say nothing new.
	EndpointSlices:         {"discovery.k8s.io", []string{"v1"}, "EndpointSlice", "endpointslice.kubernetes.io/managed-by!=endpointslice-controller.k8s.io", false},
	Pods:                   {"", []string{"v1"}, "Pod", "", false},
	NetworkPolicies:        {"networking.k8s.io", []string{"v1"}, "NetworkPolicy", "", false},
	ClusterNetworkPolicies: {policyGroup, []string{"v1beta1", "v1alpha2"}, "ClusterNetworkPolicy", "", true},
	Policies:               {nativeGroup, []string{"v1alpha1"}, "Policy", "", true},

	globalPolicies:               {nativeGroup, []string{"v1alpha1"}, "GlobalPolicy", "", true},
	addressGroups:                {nativeGroup, []string{"v1alpha1"}, "AddressGroup", "", true},
	adminNetworkPolicies:         {policyGroup, []string{"v1alpha1"}, "AdminNetworkPolicy", "", true},
	baselineAdminNetworkPolicies: {policyGroup, []string{"v1alpha1"}, "BaselineAdminNetworkPolicy", "", true},
}

// String is "networkpolicies.networking.k8s.io", as kubectl takes it.
func (k Kind) String() string {
	return strings.TrimSuffix(string(k)+"."+places[k].group, ".")
}

// HoldsPolicies says that objects of the kind are policies.
func (k Kind) HoldsPolicies() bool {
	return k == NetworkPolicies || places[k].custom
}

const nativeGroup = "bulkhead.dev"

// Native reports whether Bulkhead defines the kind and writes the status of its objects.
func (k Kind) Native() bool { return places[k].group == nativeGroup }

// One is the kind's name in an object.
func (k Kind) One() string { return places[k].kind }

func (p place) path(version string) string {
	if p.group == "" {
		return "/api/" + version
	}
	return "/apis/" + p.group + "/" + version
}
