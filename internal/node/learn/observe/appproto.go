package observe

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/appproto"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Protocol detection inspects packets, which slows all traffic of the workload. It therefore runs briefly: for edges
// with an unknown protocol, and for others when the kernel reports a client again, once a minute.

const (
	// maxTaps limits the connections that are inspected concurrently on the node.
	maxTaps = 16
	// tapNew is how long an edge with an unknown protocol is inspected, and tapAgain one with a known protocol.
	// Inspection ends with the first packet that identifies the protocol.
	tapNew   = 10 * time.Second
	tapAgain = 2 * time.Second
	// tapTries is the number of unsuccessful inspections after which an edge is skipped.
	tapTries = 5
)

// taps is the set of edges that are being inspected.
type taps struct {
	mu   sync.Mutex
	open map[flow.Key]bool
}

// begin reserves a slot for an edge and reports whether one was free.
func (t *taps) begin(k flow.Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = map[flow.Key]bool{}
	}
	if len(t.open) >= maxTaps || t.open[k] {
		return false
	}
	t.open[k] = true
	return true
}

func (t *taps) end(k flow.Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, k)
}

// detectProtocol detects the application protocol of an allowed connection in the background.
func (ob *Observer) detectProtocol(c *alert.Case) {
	r, s := &c.Record, &c.Sighting
	if r.Event != flow.NewConnection || r.Verdict == policy.Deny || r.Late || r.Unanswered || s.Refused || s.Key.Protocol != r.Protocol ||
		r.Protocol != identity.TCP && r.Protocol != identity.UDP {
		return
	}
	span := tapNew
	if s.Application.Name != "" {
		span = tapAgain
	} else if s.Application.Seen >= tapTries {
		return
	}
	w, host := ob.hostEndOf(c)
	if host == 0 || !ob.taps.begin(s.Key) {
		return
	}
	about := *c
	ob.dataplane.Go(func() {
		defer ob.taps.end(about.Sighting.Key)
		ctx, cancel := context.WithTimeout(w.Context(), span)
		defer cancel()
		ob.readProtocol(ctx, host, &about)
	})
}

// hostEndOf returns the host interface that a connection crosses: the client's if it is local, otherwise the
// server's. It returns zero if there is none.
func (ob *Observer) hostEndOf(c *alert.Case) (dataplane.Workload, int) {
	w, own := ob.dataplane.OfPeer(c.Client), c.Record.Client
	if w == nil {
		w, own = ob.dataplane.OfPeer(c.Server), c.Record.Server
	} else if c.Record.Direction != policy.Egress {
		return nil, 0
	}
	if w == nil {
		return nil, 0
	}
	for _, i := range w.Record().Interfaces {
		if i.HostIndex != 0 && slices.Contains(store.AddrsOf([]store.Interface{i}), own) {
			return w, i.HostIndex
		}
	}
	return nil, 0
}

// readProtocol reads packets until one identifies the protocol, and raises an alert if the edge used another before.
func (ob *Observer) readProtocol(ctx context.Context, host int, c *alert.Case) {
	var is appproto.Protocol
	err := firewall.Tap(ctx, host, &c.Record, func(payload []byte, byClient bool) bool {
		if p := appproto.Of(payload, byClient); p.Name != "" {
			is = p
		}
		return is.Name != "" && is.Name != "HTTP/2" && (is.Name != "TLS" || is.ServerName != "") // later packets may identify these protocols more precisely
	})
	if err != nil {
		ob.log.Debug("protocol not read", "edge", c.Sighting.Key.String(), "err", err)
	}
	now := flow.Application{Name: is.Name, ServerName: procinfo.ShortText(is.ServerName)}
	for _, k := range append([]flow.Key{c.Sighting.Key}, c.Sighting.More...) {
		was := ob.Graph.Speaks(k, now, appproto.Same)
		ob.hooks.ProtocolDetected(k, now.Name)
		if !appproto.Same(was.Name, now.Name) && ob.cfg.Alerts.ProtocolMismatch.Odd(was) {
			a := alert.Mismatch(c, was.Name, now.Name)
			a.Time, a.Node = ob.now(), ob.cfg.Node
			ob.alerts.Send(a)
		}
	}
	ob.markDirty()
}

// withAppProtocols adds the application protocol of its edge to each flow.
func (ob *Observer) withAppProtocols(list []api.Flow) []api.Flow {
	type edge struct {
		client, server, protocol string
		port                     uint16
	}
	protocols := map[edge]string{}
	for _, e := range ob.Graph.Edges() {
		if e.Application.Name != "" {
			protocols[edge{e.Client.String(), e.Server.String(), e.Protocol.String(), e.Port}] = e.Application.Name
		}
	}
	for i := range list {
		f := &list[i]
		f.AppProtocol = protocols[edge{f.Client, f.Server, f.Protocol, f.Port}]
	}
	return list
}
