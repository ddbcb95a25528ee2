// Package probes traces single packets through the rules, and keeps their flow records from counting as traffic.
// Each workload has an [Endpoint], and all endpoints of a node share one [Tracer].
package probes

import (
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	// probeKept is how long replies to a probe are recognized.
	probeKept = firewall.UDPTimeout * time.Second
	// probesKept limits the remembered probes, so that repeated traces cannot hide traffic.
	probesKept = 64
)

// Tracer runs the traces of a node, one at a time. The zero value is ready to use.
type Tracer struct {
	tracing sync.Mutex // held during a trace

	mu      sync.Mutex
	sent    []sentProbe
	arrival *arrival // nil unless a probe of another node is traced
}

// Register makes IsProbe recognize a probe, also at the backends of its Service.
func (t *Tracer) Register(p firewall.Probe, clientPort uint16, now time.Time, backends ...identity.Backend) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.sent) == probesKept {
		t.sent = t.sent[1:]
	}
	t.sent = append(t.sent, sentProbe{Probe: p, clientPort: clientPort, until: now.Add(probeKept), backends: backends})
}

// IsProbe reports whether a record is of a probe, or of a response to one.
func (t *Tracer) IsProbe(r *flow.Record) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.sent) > 0 && r.Time.After(t.sent[0].until) {
		t.sent = t.sent[1:]
	}
	for _, p := range t.sent {
		if r.Protocol != p.Protocol || r.Event == flow.Usage {
			continue
		}
		if p.isRequest(r) || p.isResponse(r) || p.atBackend(r) {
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

// isRequest reports whether a record is of the probe itself.
func (p sentProbe) isRequest(r *flow.Record) bool {
	if r.Client != p.Client || r.Server != p.Server || r.ClientPort != p.clientPort {
		return false
	}
	return r.Port == p.Port || p.Protocol.IsICMP()
}

// isResponse reports whether a record is of a response to the probe.
func (p sentProbe) isResponse(r *flow.Record) bool {
	if r.Client != p.Server || r.Server != p.Client {
		return false
	}
	portsSwapped := r.ClientPort == p.Port && r.Port == p.clientPort
	sameEcho := p.Protocol.IsICMP() && r.ClientPort == p.clientPort
	return portsSwapped || sameEcho
}

// atBackend reports whether a record is of the probe after its Service address was translated.
func (p sentProbe) atBackend(r *flow.Record) bool {
	isServer := func(b identity.Backend) bool { return b.Port == r.Port && slices.Contains(b.Workload.Addrs, r.Server) }
	return r.Client == p.Client && r.ClientPort == p.clientPort && slices.ContainsFunc(p.backends, isServer)
}
