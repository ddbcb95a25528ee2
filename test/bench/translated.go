package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// translation is how the node rewrites the connections of a pair.
type translation string

const (
	direct      translation = ""
	viaService  translation = "Through a Service with a denied backend"
	masqueraded translation = "Through a masqueraded port"
)

var serviceAddr = netip.MustParseAddr("192.0.2.10")

// benchTranslated measures our rules and the node filter against the same translation without rules.
func benchTranslated(ctx context.Context, o options) error {
	for _, path := range []translation{viaService, masqueraded} {
		pairs, figures, err := bench(ctx, o, []rules{{name: noRules, path: path}, {name: ours, pairs: 10, lay: layTranslated(path), path: path}})
		if err != nil {
			return err
		}
		printRatios(string(path), o, pairs, figures)
	}
	return nil
}

// translate makes a node send connections for serviceAddr to a server.
func translate(node string, path translation, server netip.Addr) error {
	source := ""
	if path == masqueraded {
		source = "ct status dnat masquerade;"
	}
	return feed(node, fmt.Sprintf(`table ip bench {
		chain pre { type nat hook prerouting priority dstnat; ip daddr %s dnat to %s; }
		chain post { type nat hook postrouting priority srcnat; %s }
	}`, serviceAddr, server, source), "nft", "-f", "-")
}

// layTranslated is layOurs with the table of the node filter that evaluates the path.
func layTranslated(path translation) func(end, int) (func(), error) {
	return func(e end, pairs int) (func(), error) {
		remove, err := layOurs(true)(e, pairs)
		if err != nil || e.serves != (path == masqueraded) {
			return remove, err
		}
		node, err := netns.Open(e.node)
		if err != nil {
			return nil, err
		}
		defer node.Close()
		sock, err := nft.OpenSocket(node, e.node)
		if err != nil {
			return nil, err
		}
		filter := nodefilter.New(nodefilter.Config{Socket: sock})
		defer filter.Close() // its tables stay until the lab ends
		if path == masqueraded {
			return remove, errors.Join(filter.PutIngress("server", nodefilter.Ingress{Spec: oursSpec(e, pairs, true)}), filter.Start())
		}
		denied := policy.DeniedBackend{Service: identity.VIPKey{Addr: serviceAddr, Protocol: identity.TCP, Port: echoPort},
			Backend: netip.MustParseAddrPort("198.51.100.1:80")}
		return remove, filter.PutEgress("client", nodefilter.Egress{Clients: e.ifc.Addrs, Denied: []policy.DeniedBackend{denied}})
	}
}
