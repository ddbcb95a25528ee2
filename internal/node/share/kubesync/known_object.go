package kubesync

import (
	"crypto/sha256"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// knownObject is the part of a Namespace, Node, Service or EndpointSlice that the daemon keeps. A [live.Object] has the
// fields of every kind and its encoding, and takes four times as much memory. It is immutable.
type knownObject struct {
	Kind            live.Kind
	Namespace, Name string
	UID             string
	Made            time.Time
	digest          [sha256.Size]byte // of the encoded object

	// Only the field of its kind is set.
	Labels    identity.Labels
	Node      *knownNode
	Service   *identity.KubeService
	Endpoints *live.Endpoints
}

// knownNode has the fields of a Node; see [live.Object].
type knownNode struct {
	identity.NodeInfo
	machine string
	leaving bool
}

func newKnownObject(o *live.Object) *knownObject {
	known := &knownObject{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, UID: o.UID, Made: o.Made, digest: sha256.Sum256(o.Data)}
	// The fields are copied, because a pointer into o would keep all of it.
	switch o.Kind {
	case live.Namespaces:
		known.Labels = o.Labels
	case live.Nodes:
		known.Node = &knownNode{NodeInfo: o.Node, machine: o.Machine, leaving: o.Leaving}
	case live.Services:
		service := o.Service
		known.Service = &service
	case live.EndpointSlices:
		endpoints := o.Endpoints
		known.Endpoints = &endpoints
	}
	return known
}
