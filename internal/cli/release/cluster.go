package release

import (
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A state has a made-up node and API server, so that the rules for them can be evaluated. See also firstFreeAddr.
var (
	someNode      = netip.MustParseAddr("198.19.255.1")
	someAPIServer = netip.MustParseAddr("198.19.255.2")
)

var apiService = identity.KubeService{
	Namespace: declared.APIService.Namespace,
	Name:      declared.APIService.Name,
	Ports:     []identity.ServicePort{{Protocol: identity.TCP, Port: 443}},
	Endpoints: []identity.Endpoint{{Addr: someAPIServer, Protocol: identity.TCP, Port: 6443}},
}

func (s *state) apiServer() declared.Outside {
	return declared.Outside{Peer: policy.Peer{APIServer: true}, Sample: s.view.Peer(someAPIServer)}
}

func (s *state) nodes() declared.Outside {
	return declared.Outside{Peer: policy.Peer{NodeSelector: &metav1.LabelSelector{}}, Sample: s.view.Peer(someNode)}
}

// toAPIServer returns a hint. Many charts grant rights that their pods never use.
func (s *state) toAPIServer(client *identity.Workload, reason string) dependency {
	return dependency{
		ends:      declared.Call{Client: client, Outside: s.apiServer()},
		morePorts: true, reason: reason, hint: true,
	}
}
