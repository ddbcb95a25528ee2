package live

import (
	"strings"
)

// Kind is the resource name of a kind of object. Each has its own reflector.
type Kind string

// The kinds that a [Source] follows.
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

// Kinds returns all kinds that a [Source] follows.
func Kinds() []Kind {
	return []Kind{Namespaces, Nodes, Services, EndpointSlices, Pods, NetworkPolicies, ClusterNetworkPolicies, Policies,
		globalPolicies, addressGroups, adminNetworkPolicies, baselineAdminNetworkPolicies}
}

// resource describes where the API serves a kind.
type resource struct {
	group    string
	versions []string // supported versions, in order of preference
	kind     string   // the kind field of an object
	selector string   // label selector
	custom   bool     // the kind needs a CustomResourceDefinition, which may be absent
}

var resources = map[Kind]resource{
	Namespaces: {versions: []string{"v1"}, kind: "Namespace"},
	Nodes:      {versions: []string{"v1"}, kind: "Node"},
	Services:   {versions: []string{"v1"}, kind: "Service"},
	Pods:       {versions: []string{"v1"}, kind: "Pod"},
	EndpointSlices: {
		group:    "discovery.k8s.io",
		versions: []string{"v1"},
		kind:     "EndpointSlice",
		// The backends of a Service with a selector are derived from pod labels, so the slices that Kubernetes creates
		// for it are not needed.
		selector: "endpointslice.kubernetes.io/managed-by!=endpointslice-controller.k8s.io",
	},
	NetworkPolicies: {group: "networking.k8s.io", versions: []string{"v1"}, kind: "NetworkPolicy"},

	ClusterNetworkPolicies:       customResource(policyGroup, "ClusterNetworkPolicy", "v1beta1", "v1alpha2"),
	adminNetworkPolicies:         customResource(policyGroup, "AdminNetworkPolicy", "v1alpha1"),
	baselineAdminNetworkPolicies: customResource(policyGroup, "BaselineAdminNetworkPolicy", "v1alpha1"),
	Policies:                     customResource(nativeGroup, "Policy", "v1alpha1"),
	globalPolicies:               customResource(nativeGroup, "GlobalPolicy", "v1alpha1"),
	addressGroups:                customResource(nativeGroup, "AddressGroup", "v1alpha1"),
}

func customResource(group, kind string, versions ...string) resource {
	return resource{group: group, versions: versions, kind: kind, custom: true}
}

// String returns the name in the form that kubectl accepts, such as "networkpolicies.networking.k8s.io".
func (k Kind) String() string {
	return strings.TrimSuffix(string(k)+"."+resources[k].group, ".")
}

// HoldsPolicies reports whether objects of the kind are policies.
func (k Kind) HoldsPolicies() bool {
	return k == NetworkPolicies || resources[k].custom
}

const nativeGroup = "bulkhead.dev"

// Native reports whether Bulkhead defines the kind and writes the status of its objects.
func (k Kind) Native() bool { return resources[k].group == nativeGroup }

// One returns the value of an object's kind field, such as "NetworkPolicy".
func (k Kind) One() string { return resources[k].kind }

func (p resource) path(version string) string {
	if p.group == "" {
		return "/api/" + version
	}
	return "/apis/" + p.group + "/" + version
}
