package detectors

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/appproto"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Protocols detects the application protocol of each edge, and raises an alert if it changes. Inspecting packets slows all
// traffic of the workload, so each inspection is brief. It starts when the kernel reports a client, which happens at most
// once a minute, and is shorter if the edge's protocol is already known.
type Protocols struct {
	Env       env.Env
	Dataplane *dataplane.Manager
	Observer  *observe.Observer
	Detected  func(edge flow.Key, protocol string)

	taps taps
}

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

// Detect implements [observe.Detector]. The payload is sent only after the connection was reported, so Detect
// returns no findings. It starts a goroutine that reads the payload and raises the alert.
func (d *Protocols) Detect(e *observe.Event) observe.Findings {
	known := e.Sighting.Application
	givenUp := known.Name == "" && known.Seen >= tapTries
	if !carriesPayload(e) || givenUp {
		return observe.Findings{}
	}
	span := tapNew
	if known.Name != "" {
		span = tapAgain
	}
	c := e.Case()
	w, host := d.hostEndOf(&c)
	if host == 0 {
		return observe.Findings{}
	}
	reserved := d.taps.begin(c.Sighting.Key)
	if reserved {
		d.Dataplane.Go(func() {
			defer d.taps.end(c.Sighting.Key)
			ctx, cancel := context.WithTimeout(w.Context(), span)
			defer cancel()
			d.read(ctx, host, &c)
		})
	}
	return observe.Findings{}
}

// carriesPayload reports whether an event is the start of a TCP or UDP connection that reached a server.
func carriesPayload(e *observe.Event) bool {
	r := &e.Record
	reached := e.Kind == flow.NewConnection && r.Verdict != policy.Deny && !r.Unanswered && e.EndsRunning()
	hasEdge := !e.Sighting.Refused && e.Sighting.Key.Protocol == r.Protocol
	tcpOrUDP := r.Protocol == identity.TCP || r.Protocol == identity.UDP
	return reached && hasEdge && tcpOrUDP && !r.Late
}

// hostEndOf returns the host interface that a connection crosses: the client's if it is local, otherwise the
// server's. It returns zero if there is none. It also returns zero for the server's record of a local client's connection,
// because the client's record covers that connection.
func (d *Protocols) hostEndOf(c *alert.Case) (w dataplane.Workload, hostIndex int) {
	w = d.Dataplane.OfPeer(c.Client)
	workloadAddr := c.Record.Client
	if w == nil {
		w = d.Dataplane.OfPeer(c.Server)
		workloadAddr = c.Record.Server
	} else if c.Record.Direction != policy.Egress {
		return nil, 0
	}
	if w == nil {
		return nil, 0
	}
	for _, i := range w.Record().Interfaces {
		if i.HostIndex != 0 && slices.Contains(store.AddrsOf([]store.Interface{i}), workloadAddr) {
			return w, i.HostIndex
		}
	}
	return nil, 0
}

// read reads packets until one identifies the protocol, and raises an alert if the edge used another before.
func (d *Protocols) read(ctx context.Context, host int, c *alert.Case) {
	var detected appproto.Protocol
	err := firewall.Tap(ctx, host, &c.Record, func(payload []byte, byClient bool) bool {
		if p := appproto.Of(payload, byClient); p.Name != "" {
			detected = p
		}
		// Later packets may identify HTTP/2 and TLS more precisely.
		provisional := detected.Name == "HTTP/2" || (detected.Name == "TLS" && detected.ServerName == "")
		return detected.Name != "" && !provisional
	})
	if err != nil {
		d.Env.Log.Debug("protocol not read", "edge", c.Sighting.Key.String(), "err", err)
	}
	current := flow.Application{Name: detected.Name, ServerName: procinfo.ShortText(detected.ServerName)}
	for _, k := range append([]flow.Key{c.Sighting.Key}, c.Sighting.More...) {
		previous := d.Observer.Speaks(k, current)
		d.Detected(k, current.Name)
		if !appproto.Same(previous.Name, current.Name) && d.Env.Config.Alerts.ProtocolMismatch.Odd(previous) {
			a := alert.Mismatch(c, previous.Name, current.Name)
			a.Time = d.Env.Now()
			a.Node = d.Env.Config.Node
			d.Env.Alerts.Send(a)
		}
	}
}
