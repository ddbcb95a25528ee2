package dataplane

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
)

const (
	// probeKept is how long replies to a probe are recognized.
	probeKept = firewall.UDPTimeout * time.Second
	// probesKept limits the remembered probes, so that repeated traces cannot hide traffic.
	probesKept = 64
)

// traces remembers trace probes, whose flow records are not workload behavior.
type traces struct {
	one sync.Mutex // held through a trace: there is one at a time on a node

	mu      sync.Mutex
	sent    []sentProbe
	arrival *arrival // nil unless a probe of another node is traced
}

func (t *traces) add(p firewall.Probe, clientPort uint16, now time.Time, backends ...identity.Backend) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.sent) == probesKept {
		t.sent = t.sent[1:]
	}
	t.sent = append(t.sent, sentProbe{p, clientPort, now.Add(probeKept), backends})
}

// mine reports whether a record is of a probe, or of an answer to one.
func (t *traces) mine(r *flow.Record) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.sent) > 0 && r.Time.After(t.sent[0].until) {
		t.sent = t.sent[1:]
	}
	for _, p := range t.sent {
		if r.Protocol != p.Protocol || r.Event == flow.Usage {
			continue
		}
		there := r.Client == p.Client && r.Server == p.Server && r.ClientPort == p.clientPort && (r.Port == p.Port || p.Protocol.IsICMP())
		back := r.Client == p.Server && r.Server == p.Client && (r.ClientPort == p.Port && r.Port == p.clientPort || p.Protocol.IsICMP() && r.ClientPort == p.clientPort)
		if there || back || p.atBackend(r) {
			return true
		}
	}
	return false
}

type sentProbe struct {
	firewall.Probe
	clientPort uint16
	until      time.Time
	backends   []identity.Backend // if the server is a Service
}

// atBackend reports whether a record is of the probe after its Service address was translated.
func (p sentProbe) atBackend(r *flow.Record) bool {
	return r.Client == p.Client && r.ClientPort == p.clientPort &&
		slices.ContainsFunc(p.backends, func(b identity.Backend) bool { return b.Port == r.Port && slices.Contains(b.Workload.Addrs, r.Server) })
}

// SendProbe runs one trace. Before the probe is sent, it is registered and announce is called with its port.
func (dp *Manager) SendProbe(ctx context.Context, from, to *firewall.Namespace, p firewall.Probe, announce func(context.Context, uint16)) (port uint16, traced firewall.Traced, err error) {
	dp.traces.one.Lock()
	defer dp.traces.one.Unlock()
	t, err := firewall.OpenTrace(from, to, p)
	if err != nil {
		return 0, traced, api.Errorf(api.BadRequest, "%v", err)
	}
	dp.traces.add(p, t.ClientPort, dp.now(), dp.index.View().Backends(identity.VIPKey{Addr: p.Server, Protocol: p.Protocol, Port: p.Port})...)
	announce(ctx, t.ClientPort)
	traced, err = dp.backends.Trace(ctx, t, p)
	if e := t.Close(); err == nil {
		err = e
	}
	return t.ClientPort, traced, err
}

// NamespaceOf returns the open namespace of a local workload.
func (dp *Manager) NamespaceOf(ctx context.Context, p identity.Peer) (*firewall.Namespace, error) {
	return dp.namespaceNamed(ctx, resolve.EndName(p))
}

func (dp *Manager) namespaceNamed(ctx context.Context, name string) (*firewall.Namespace, error) {
	w := dp.find(name)
	if w == nil {
		return nil, api.Errorf(api.NotFound, "workload %q: none of that name has rules on node %s", name, dp.cfg.Node)
	}
	got := make(chan *firewall.Namespace, 1)
	if err := w.onRoutine(ctx, func(g *nsHandle) error { got <- g.ns; return nil }); errors.Is(err, ErrWithdrawn) {
		return nil, api.Errorf(api.NotFound, "workload %s: %v", w, err)
	} else if err != nil {
		return nil, err
	}
	if ns := <-got; ns != nil && w.Active().Valid {
		return ns, nil
	}
	return nil, api.Errorf(api.NotReady, "workload %s: its rules are not active yet", w)
}
