// Package servicegraph defines the ServiceGraph object, in which the daemons publish the edges of one service to its
// namespace, and the heartbeat that shows whether these objects are current.
//
// An object describes only its service and that service's peers. Objects outlive releases, so fields are only added.
package servicegraph

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The names of the kind.
const (
	APIVersion = "bulkhead.dev/v1alpha1"
	Kind       = "ServiceGraph"
)

// Collection returns the path of a namespace's objects, or of all objects if namespace is empty.
func Collection(namespace string) string {
	if namespace == "" {
		return "/apis/" + APIVersion + "/servicegraphs"
	}
	return "/apis/" + APIVersion + "/namespaces/" + namespace + "/servicegraphs"
}

// ObjectName returns the name of a service's object: that of the service if it is valid, and otherwise a hash.
func ObjectName(service string) string {
	if len(validation.IsDNS1123Subdomain(service)) == 0 {
		return service
	}
	sum := sha256.Sum256([]byte(service))
	return fmt.Sprintf("service-%x", sum[:10])
}

// Object is a ServiceGraph.
type Object struct {
	metav1.TypeMeta
	Metadata metav1.ObjectMeta `json:"metadata"`
	Graph    Graph             `json:"graph"`
}

// Decode reads an object. After an error, the result has only its metadata.
func Decode(raw []byte) (*Object, error) {
	var o Object
	err := json.Unmarshal(raw, &o)
	if err == nil {
		return &o, nil
	}
	var head metav1.PartialObjectMetadata
	_ = json.Unmarshal(raw, &head) // the API server has validated it
	return &Object{Metadata: head.ObjectMeta}, fmt.Errorf("%s %s/%s: %w", Kind, head.Namespace, head.Name, err)
}

// Graph is the traffic of one service, with the facts that policies for it depend on.
type Graph struct {
	Service   string      `json:"service"`
	Mode      policy.Mode `json:"mode"`
	EdgeCount int         `json:"edgeCount"`
	Denied    uint64      `json:"denied"`            // connections
	Omitted   int         `json:"omitted,omitempty"` // edges with successful connections that exceed the size limit
	Updated   time.Time   `json:"updated"`
	Heartbeat string      `json:"heartbeat"` // namespace/name of the Lease

	Edges    []Edge                 `json:"edges,omitempty"`
	LookedUp []string               `json:"lookedUp,omitempty"` // the outside names that it has looked up, sorted; from v0.9.0
	Alerts   []alert.Alert          `json:"alerts,omitempty"`
	Services []Service              `json:"services,omitempty"` // the service itself, its release tracks and its peers
	Fronts   []identity.KubeService `json:"fronts,omitempty"`   // Kubernetes Services that select them or were called
	Nodes    []Node                 `json:"nodes,omitempty"`    // that are an end of an edge
	Networks []Network              `json:"networks,omitempty"` // that contain an end of an edge
	Settings Settings               `json:"settings"`
}

// Edge is a learned edge or a declared dependency.
type Edge struct {
	Observed  Observed `json:"observed"`
	Declared  string   `json:"declared,omitempty"` // why this edge is expected although it was never used
	Verdict   string   `json:"verdict,omitempty"`  // as in api.Edge
	Egress    Side     `json:"egress,omitzero"`
	Ingress   Side     `json:"ingress,omitzero"`
	Permanent *Sides   `json:"lasting,omitempty"` // without the rules that expire, if that makes a difference
	Routes    []Route  `json:"routes,omitempty"`  // of this namespace that declare it
}

// Route names an Ingress or a route of the Gateway API.
type Route struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// Sides are the decisions at both ends of an edge.
type Sides struct {
	Egress  Side `json:"egress,omitzero"`
	Ingress Side `json:"ingress,omitzero"`
}

// Observed is an edge in the format of the store.
type Observed struct{ flow.Edge }

// MarshalJSON implements json.Marshaler.
func (o Observed) MarshalJSON() ([]byte, error) { return flow.EncodeEdge(o.Edge) }

// UnmarshalJSON implements json.Unmarshaler.
func (o *Observed) UnmarshalJSON(data []byte) (err error) {
	o.Edge, err = flow.DecodeEdge(data)
	return err
}

// Side is the decision at one end of an edge by the policies that are not objects of this namespace: cluster-wide
// ones, those applied to the daemons directly, and those of the peer's namespace. The zero value means no decision.
type Side struct {
	Denied bool   `json:"denied,omitempty"`
	Tier   string `json:"tier,omitempty"` // of the rule, or TierDefault for isolation without a matching rule
	Rule   string `json:"rule,omitempty"` // never set for an end in another namespace

	// Priority is that of the rule's policy, and is set only in the namespace tier. Daemons up to v0.8.0 omit it.
	Priority int32 `json:"priority,omitempty"`
}

// PriorityOf returns the priority of a policy in the namespace tier, which is never 0.
func PriorityOf(p *policy.Policy) int32 { return cmp.Or(p.Spec.Priority, policy.MaxPriority) }

// TierDefault is the tier of a decision that no rule made.
const TierDefault = "default"

// Service describes a service by one workload for each set of labels.
type Service struct {
	Namespace       string                   `json:"namespace"`
	Name            string                   `json:"name"`
	Mode            policy.Mode              `json:"mode"`
	Replicas        int                      `json:"replicas"`
	Labels          identity.Labels          `json:"labels,omitempty"`        // that its present and past workloads share
	ServiceAccount  identity.Account         `json:"serviceAccount,omitzero"` // of its latest workload
	NamespaceLabels identity.Labels          `json:"namespaceLabels,omitempty"`
	Profile         *flow.Profile            `json:"profile,omitempty"`
	Listening       []identity.ContainerPort `json:"listening,omitempty"`
	Resolvers       []netip.Addr             `json:"resolvers,omitempty"` // of its latest workload; only in its own namespace
	Workloads       []Workload               `json:"workloads,omitempty"`
	Modes           *Modes                   `json:"modes,omitempty"` // only in its own namespace, and from v0.6.0
}

// Modes are the bounds within which the policies of a namespace can set the mode of a service.
type Modes struct {
	Min    policy.Mode `json:"min"`
	Max    policy.Mode `json:"max"`
	Source string      `json:"source"` // of Min, as in api.ModeOrigin
}

// ID returns the namespace and the name.
func (s *Service) ID() identity.Service {
	return identity.Service{Namespace: s.Namespace, Name: s.Name}
}

// Workload has the fields of identity.Workload that policies depend on.
type Workload struct {
	Name           string                   `json:"name"`
	Node           string                   `json:"node,omitempty"`
	Labels         identity.Labels          `json:"labels,omitempty"`
	ServiceAccount identity.Account         `json:"serviceAccount,omitzero"`
	Addrs          []netip.Addr             `json:"addrs,omitempty"`
	Ports          []identity.ContainerPort `json:"ports,omitempty"`
	ProbePorts     []uint16                 `json:"probePorts,omitempty"`
	HostAliases    string                   `json:"hostAliases,omitempty"` // only in its own namespace
	Resolvers      []netip.Addr             `json:"resolvers,omitzero"`    // only in its own namespace
	Since          time.Time                `json:"since,omitzero"`
	HostNetwork    bool                     `json:"hostNetwork,omitempty"`
	Operated       bool                     `json:"operated,omitempty"`
	Unready        bool                     `json:"unready,omitempty"`
	Unobserved     bool                     `json:"unobserved,omitempty"` // its node does not report connections
}

// Node is a node of the cluster.
type Node struct {
	Name string `json:"name"`
	identity.NodeInfo
}

// Network is a named network of the configuration.
type Network struct {
	Name     string         `json:"name"`
	Prefixes []netip.Prefix `json:"prefixes"`
}

// Settings are the parts of the daemons' configuration that affect verdicts.
type Settings struct {
	Resolvers []netip.Addr   `json:"resolvers,omitempty"`
	PodBlocks []netip.Prefix `json:"podBlocks,omitempty"`
	NoNode    bool           `json:"noNode,omitempty"`
	NoDNS     bool           `json:"noDNS,omitempty"`

	// UnconfiguredResolvers are those of Resolvers that only workloads name. Readers before v0.5.0 need them there.
	UnconfiguredResolvers []netip.Addr `json:"unconfiguredResolvers,omitempty"`
}

// ConfiguredResolvers returns the resolvers that every workload has.
func (s *Settings) ConfiguredResolvers() []netip.Addr {
	return slices.DeleteFunc(slices.Clone(s.Resolvers), func(a netip.Addr) bool { return slices.Contains(s.UnconfiguredResolvers, a) })
}
