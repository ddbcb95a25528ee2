package policy

// PeerKind is the form of a [Peer]. Mark a switch over it with //exhaustive:enforce, so that `make lint` reports the switch when
// a kind is added.
type PeerKind uint8

// The kinds of peers, with the fields of Peer that describe each.
const (
	PeerNone         PeerKind = iota // no form is set, which is invalid
	PeerPods                         // PodSelector, NamespaceSelector or both
	PeerIPBlock                      // IPBlock and External
	PeerNetwork                      // Network
	PeerService                      // Service
	PeerDNSName                      // DNSName
	PeerNodes                        // NodeSelector and Remote
	PeerAPIServer                    // APIServer
	PeerAddressGroup                 // AddressGroup and External
)

// Kind returns the form that is set. A valid peer has exactly one.
func (p Peer) Kind() PeerKind {
	switch {
	case p.IPBlock != nil:
		return PeerIPBlock
	case p.Network != "":
		return PeerNetwork
	case p.Service != nil:
		return PeerService
	case p.DNSName != "":
		return PeerDNSName
	case p.NodeSelector != nil:
		return PeerNodes
	case p.APIServer:
		return PeerAPIServer
	case p.AddressGroup != "":
		return PeerAddressGroup
	case p.PodSelector != nil, p.NamespaceSelector != nil:
		return PeerPods
	}
	return PeerNone
}
