package cluster

import (
	"github.com/fxamacker/cbor/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// calls are the functions of the replication protocol. Their names and encodings are shared with earlier releases.
type calls struct {
	active        *fanout.Call[activeRequest, activeResponse]
	position      *fanout.Call[rpc.Raw, position]
	peerSync      *fanout.Call[syncRequest, rpc.Raw]
	edges         *fanout.Call[edgesRequest, edgesResponse]
	archive       *fanout.Call[rpc.Raw, rpc.Raw]
	services      *fanout.Call[rpc.Raw, pastServices]
	offer         *fanout.Call[rpc.Raw, rpc.Raw]
	policyHistory *fanout.Call[desired.PolicyHistoryRequest, store.PolicyHistory]
}

// compact encodes the frequent calls.
var compact = rpc.CBOR(cbor.DecOptions{MaxNestedLevels: 6, MaxArrayElements: 131_072, MaxMapPairs: 131_072})

func (c *Member) registerCalls() {
	c.calls = calls{
		active:        fanout.RegisterPlain(c.hub, "force", compact, c.onActive),
		position:      fanout.RegisterPlain(c.hub, "position", compact, c.onPosition),
		peerSync:      fanout.RegisterPlain(c.hub, "greet", compact, c.onPeerSync),
		edges:         fanout.RegisterPlain(c.hub, "edges", rpc.JSON, c.onEdges),
		archive:       fanout.RegisterPlain(c.hub, "archive", rpc.JSON, c.onArchive),
		services:      fanout.RegisterPlain(c.hub, "past-services", rpc.JSON, c.onServices),
		offer:         fanout.RegisterPlain(c.hub, "offer", rpc.JSON, c.onOffer),
		policyHistory: fanout.RegisterPlain(c.hub, "history", rpc.JSON, c.onPolicyHistory),
	}
}
