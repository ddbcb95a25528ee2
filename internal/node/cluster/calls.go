package cluster

import (
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// calls are the functions of the replication protocol. Their names and encodings are shared with earlier releases.
type calls struct {
	active   *fanout.Call[activeRequest, activeResponse]
	position *fanout.Call[fanout.Raw, position]
	peerSync *fanout.Call[syncRequest, fanout.Raw]
	edges    *fanout.Call[edgesRequest, edgesResponse]
	archive  *fanout.Call[fanout.Raw, fanout.Raw]
	offer    *fanout.Call[fanout.Raw, fanout.Raw]
	history  *fanout.Call[desired.HistoryRequest, store.History]
}

func (c *Member) registerCalls() {
	compact := fanout.Codec{Marshal: rpcEncoder.Marshal, Unmarshal: rpcDecoder.Unmarshal}
	c.calls = calls{
		active:   fanout.RegisterPlain(c.hub, "force", compact, c.onActive),
		position: fanout.RegisterPlain(c.hub, "position", compact, c.onPosition),
		peerSync: fanout.RegisterPlain(c.hub, "greet", compact, c.onPeerSync),
		edges:    fanout.RegisterPlain(c.hub, "edges", fanout.JSON, c.onEdges),
		archive:  fanout.RegisterPlain(c.hub, "archive", fanout.JSON, c.onArchive),
		offer:    fanout.RegisterPlain(c.hub, "offer", fanout.JSON, c.onOffer),
		history:  fanout.RegisterPlain(c.hub, "history", fanout.JSON, c.onHistory),
	}
}
