package shadow

import (
	"fmt"
	"net/netip"
	"path"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// shadowEvery is the interval at which evidence is stored and automatic promotions are checked.
	shadowEvery = 2 * time.Second
	// shadowAlerts is the minimum interval between alerts for one edge of a shadow.
	shadowAlerts = 10 * time.Minute
)

// shadows has the evidence of every shadow.
type shadows struct {
	mu    sync.Mutex
	seen  map[store.PolicyRef]*evidence
	edges int // of all
}

// follow starts evidence for new shadows and discards that of removed or changed ones.
func (s *shadows) follow(snap *desired.Policies) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, e := range s.seen {
		if h, exists := snap.ByRef[at]; !exists || store.HashOf(h.Text) != e.Text {
			delete(s.seen, at)
		}
	}
	for at, h := range snap.ByRef {
		if at.Shadow && s.seen[at] == nil {
			s.seen[at] = newEvidence(store.Evidence{Text: store.HashOf(h.Text), Since: h.Applied})
		}
	}
	s.countLocked()
}

func (s *shadows) countLocked() {
	s.edges = 0
	for _, e := range s.seen {
		s.edges += len(e.edges)
	}
}

// restore loads stored evidence. follow then discards the stale parts.
func (s *shadows) restore(stored map[string]store.Evidence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, e := range stored {
		if at, err := store.ParsePolicyRef(key); err == nil {
			s.seen[at] = newEvidence(e)
		}
	}
	s.countLocked()
}

// of returns a copy of a shadow's evidence, or nil.
func (s *shadows) of(at store.PolicyRef) *store.Evidence {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.seen[at]; e != nil {
		return e.stored()
	}
	return nil
}

// dirty returns copies of the evidence that changed since the last call.
func (s *shadows) dirty() map[string]*store.Evidence {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]*store.Evidence{}
	for at, e := range s.seen {
		if e.dirty {
			out[at.StoreKey()] = e.stored()
			e.dirty = false
		}
	}
	return out
}

// redo marks evidence that could not be written as changed again.
func (s *shadows) redo(unwritten map[string]*store.Evidence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, e := range s.seen {
		if _, is := unwritten[at.StoreKey()]; is {
			e.dirty = true
		}
	}
}

// add counts a record for the given shadows and returns the alerts to raise.
func (s *shadows) add(of []store.PolicyRef, r comparison) []alert.Alert {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []alert.Alert
	for _, at := range of {
		e := s.seen[at]
		if e == nil {
			continue // promoted or removed at this moment
		}
		had := len(e.edges)
		r.edgesAllowed = s.edges < maxAllShadowEdges
		x := e.add(&r)
		s.edges += len(e.edges) - had
		if x == nil || x.Opened || r.time.Sub(x.alerted) < shadowAlerts && !x.alerted.IsZero() {
			continue
		}
		out = append(out, shadowAlert(at, x, &r))
		x.alerted = r.time
		x.sinceAlert = 0
	}
	return out
}

func shadowAlert(at store.PolicyRef, x *trackedEdge, r *comparison) alert.Alert {
	end := "client" // the verdict at the other end is not known here
	if r.key.AtServer {
		end = "server"
	}
	return alert.Alert{
		Kind: alert.Shadow, Severity: alert.Low, Protocol: x.Protocol, Port: x.Port, Verdict: policy.Allow, Count: max(x.sinceAlert, 1),
		First: x.First, Last: r.time, Breaks: "shadow " + store.PolicyRef{Key: at.Key}.String(),
		Reason: fmt.Sprintf("%s on %s is allowed at the %s, and the shadow %s would deny it: %s", r.example, flow.PortName(x.Protocol, x.Port), end, store.PolicyRef{Key: at.Key}, x.Reason),
		Advice: fmt.Sprintf("if this is expected, allow it in the shadow and apply it again; to list its denials: bulkhead policy shadow %s", path.Join(at.Kind, at.Namespace, at.Name)),
	}
}

// evaluateShadows evaluates a record against the shadows that select its reporting end. Each connection counts once at
// each end. is has the decision of the active policies.
func (tr *Tracker) evaluateShadows(snap *desired.Policies, view *identity.View, self *identity.Workload, r *flow.Record, c policy.Connection, key flow.Key, is policy.SideDecision) {
	if snap.Shadows == nil || self == nil || r.Sensor != flow.InNamespace || r.Direction == 0 || r.Event == flow.Usage && r.Count == 0 {
		return
	}
	of := snap.Shadows.Selecting(self, r.Direction)
	if len(of) == 0 {
		return
	}
	would := tr.stateAt(view).WithSet(snap.Shadows.Set).DecideSide(c, r.Direction)
	t := comparison{key: store.ShadowKey{Key: key, AtServer: r.Direction == policy.Ingress}, time: r.Time, count: max(r.Count, 1), now: is.Verdict, then: would.Verdict,
		reason: would.Reason, service: self.Service, since: self.Since,
		example: peerText(c.Client) + " → " + peerText(c.Server), startSeen: tr.startSeen(self.ID)}
	for _, a := range tr.shadows.add(of, t) {
		a.Client = party(c.Client)
		a.Server = party(c.Server)
		a.Node = tr.cfg.Node
		a.Time = r.Time
		tr.alerts.Send(a)
	}
}

// stateAt returns the state in which shadows are evaluated. It has no quarantines, because a shadow outlasts them.
func (tr *Tracker) stateAt(view *identity.View) *state.State {
	return tr.desired.Snapshot().At(view).WithoutQuarantines()
}

func (tr *Tracker) startSeen(id string) bool {
	w := tr.dataplane.Lookup(id)
	return w != nil && w.Record().StartSeen
}

func party(p identity.Peer) alert.Party {
	out := alert.Party{Service: flow.EndOf(p).String(), Addr: p.Addr}
	if p.Kind == identity.World {
		out.Service = "world"
	}
	if p.Workload != nil && p.Kind == identity.Pod {
		out.Workload = p.Workload.Namespace + "/" + p.Workload.Name
	}
	return out
}

// peerText names an end with its address: "shop/web-1 (10.88.0.2)".
func peerText(p identity.Peer) string {
	name := p.String()
	if p.Workload != nil && p.Kind == identity.Pod {
		name = p.Workload.Namespace + "/" + p.Workload.Name
	}
	if p.Addr == (netip.Addr{}) || p.Kind == identity.World {
		return name
	}
	return name + " (" + p.Addr.String() + ")"
}

// storeEvidence writes changed evidence.
func (tr *Tracker) storeEvidence() {
	var changed map[string]*store.Evidence
	err := tr.desired.CommitEvidence(func() map[string]*store.Evidence {
		changed = tr.shadows.dirty()
		return changed
	})
	if err != nil {
		tr.shadows.redo(changed)
	}
	tr.health.WarnIf("evidence", err != nil, "shadow evidence is not stored: %v", err)
}

// Shadow returns the evidence of a shadow and the conditions for its promotion that are not met, or nil.
func (c *Counts) Shadow(at store.PolicyRef) *api.Shadow {
	e := c.evidence(at)
	if e == nil {
		return nil
	}
	of := []store.PolicyRef{at}
	out := &api.Shadow{Since: e.Since, Passed: e.Passed, Denied: e.Denied, Opened: e.Opened, Refused: e.Refused, Beyond: e.Beyond, After: e.After,
		Missing: append(c.unproven(of, 0), c.stillDenied(c.policies, of, nil)...)}
	for _, x := range e.Edges {
		row := api.ShadowEdge{Client: x.Client.String(), Server: x.Server.String(), Protocol: x.Protocol.String(), Port: x.Port,
			Direction: directionOf(x.ShadowKey).String(), Verdict: "deny", Count: x.Count, First: x.First, Last: x.Last, Examples: x.Examples, Reason: x.Reason}
		if x.Opened {
			row.Verdict = "allow"
		}
		out.Edges = append(out.Edges, row)
	}
	return out
}
