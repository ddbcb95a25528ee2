package main

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// hostWithAgent runs shop/db, and shop/agent on the host network.
func hostWithAgent(t *testing.T) *liveHost {
	h := newLiveHost(t, false)
	h.start("shop/db")
	own := []netip.Addr{netip.MustParseAddr("10.88.255.1")}
	h.addrs["shop/agent"] = own[0]
	h.node.Index.SetNode(own)
	h.node.Index.Upsert(identity.Workload{
		ID: "agent", Namespace: "shop", Name: "agent-1", Service: identity.Service{Namespace: "shop", Name: "agent"},
		Labels: identity.Labels{"app": "agent"}, Addrs: own, HostNetwork: true, Source: identity.SourceInventory,
	})
	return h
}

const countsAsNode = "shop/agent uses the host network, so it counts as its node"

func TestExplainForAServiceOnTheHostNetwork(t *testing.T) {
	h := hostWithAgent(t)
	h.expect("explain shop/agent shop/db 80", 0, countsAsNode, "^seen +never")
	h.call(flow.NewConnection, "shop/agent", "shop/db")
	h.expect("explain shop/agent shop/db 80", 0, countsAsNode, "^seen +x1,")
}

func TestModeOfAServiceOnTheHostNetwork(t *testing.T) {
	h := hostWithAgent(t)
	h.expect("mode shop/agent enforce --yes", 0, countsAsNode, "!enforce")
	h.expect("mode", 0, "!enforce")
	h.expect("mode -n shop alert --yes", 0, "shop/db", "!shop/agent")
}

func TestHostAliasesMeanTheirAddress(t *testing.T) {
	h := hostWithAgent(t)
	h.start("shop/web")
	web := *h.node.Index.View().Workload("shop/web")
	web.HostAliases = "10.88.255.1 gateway gateway.example db\n"
	h.node.Index.Upsert(web)
	h.must("mode shop/web enforce --yes")

	for _, name := range []string{"gateway.example", "gateway", "gateway -n shop"} {
		h.expect("explain shop/web "+name+" 80", 0, `has gateway\S* in /etc/hosts as 10.88.255.1, which is the node`)
	}
	h.expect("explain -n shop web db 80", 0, "→ shop/db", "!/etc/hosts")
	h.expect("deny shop/web gateway 80", 0, "^No longer allowed: calls from shop/web to .* on TCP/80", "^Done")
	h.expect("deny shop/web node 80", 0, "^This is already denied")
}
