package shadow

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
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
	edges int // the total of all shadows
}

// follow starts evidence for new shadows and discards that of removed or changed ones.
func (s *shadows) follow(snap *desired.Policies) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ref, e := range s.seen {
		if p, exists := snap.ByRef[ref]; !exists || store.HashOf(p.Text) != e.Text {
			delete(s.seen, ref)
		}
	}
	for ref, p := range snap.ByRef {
		if ref.Shadow && s.seen[ref] == nil {
			s.seen[ref] = newEvidence(store.Evidence{Text: store.HashOf(p.Text), Since: p.Applied})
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
		if ref, err := store.ParsePolicyRef(key); err == nil {
			s.seen[ref] = newEvidence(e)
		}
	}
	s.countLocked()
}

// copyOf returns a copy of a shadow's evidence, or nil.
func (s *shadows) copyOf(ref store.PolicyRef) *store.Evidence {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.seen[ref]; e != nil {
		return e.stored()
	}
	return nil
}

// takeChanged returns copies of the evidence that changed since the last call.
func (s *shadows) takeChanged() map[string]*store.Evidence {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]*store.Evidence{}
	for ref, e := range s.seen {
		if e.dirty {
			out[ref.StoreKey()] = e.stored()
			e.dirty = false
		}
	}
	return out
}

// redo marks evidence that could not be written as changed again.
func (s *shadows) redo(unwritten map[string]*store.Evidence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ref, e := range s.seen {
		if _, failed := unwritten[ref.StoreKey()]; failed {
			e.dirty = true
		}
	}
}

// add counts a record for the given shadows and returns the alerts to raise.
func (s *shadows) add(refs []store.PolicyRef, r comparison) []alert.Alert {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []alert.Alert
	for _, ref := range refs {
		e := s.seen[ref]
		if e == nil {
			continue // promoted or removed at this moment
		}
		had := len(e.edges)
		r.edgesAllowed = s.edges < maxAllShadowEdges
		x := e.add(&r)
		s.edges += len(e.edges) - had
		if x == nil || x.Opened {
			continue
		}
		if !x.alerted.IsZero() && r.time.Sub(x.alerted) < shadowAlerts {
			continue
		}
		out = append(out, shadowAlert(ref, x, &r))
		x.alerted = r.time
		x.sinceAlert = 0
	}
	return out
}

func shadowAlert(ref store.PolicyRef, x *trackedEdge, r *comparison) alert.Alert {
	end := "client" // the verdict at the other end is not known here
	if r.key.AtServer {
		end = "server"
	}
	name := store.PolicyRef{Key: ref.Key}.String()
	a := alert.Alert{
		Kind:     alert.Shadow,
		Severity: alert.Low,
		Protocol: x.Protocol,
		Port:     x.Port,
		Verdict:  policy.Allow,
		Count:    max(x.sinceAlert, 1),
		First:    x.First,
		Last:     r.time,
		Breaks:   "shadow " + name,
		Reason: fmt.Sprintf("%s on %s is allowed at the %s, and the shadow %s would deny it: %s",
			r.example, flow.PortName(x.Protocol, x.Port), end, name, x.Reason),
	}
	a.Advice = "if this is expected, allow it in the shadow and apply it again; to list its denials: " +
		a.Suggest(command.Shadow(path.Join(ref.Kind, ref.Namespace, ref.Name)), advice.Inspect)
	return a
}

// evaluateShadows evaluates a record against the shadows that select its reporting end. Each connection counts once at
// each end.
func (tr *Tracker) evaluateShadows(o *observe.Observation) {
	r := &o.Record
	self := o.Workload
	if o.Policies.Shadows == nil || self == nil || !countsForShadows(r) {
		return
	}
	refs := o.Policies.Shadows.Selecting(self, r.Direction)
	if len(refs) == 0 {
		return
	}
	c := o.Connection
	withShadows := tr.stateAt(o.View).WithSet(o.Policies.Shadows.Set).DecideSide(c, r.Direction)
	compared := comparison{
		key:       store.ShadowKey{Key: o.Edge, AtServer: r.Direction == policy.Ingress},
		time:      r.Time,
		count:     max(r.Count, 1),
		active:    o.Decision.Verdict,
		shadowed:  withShadows.Verdict,
		reason:    withShadows.Reason,
		service:   self.Service,
		since:     self.Since,
		example:   peerText(c.Client) + " → " + peerText(c.Server),
		startSeen: tr.startSeen(self.ID),
	}
	for _, a := range tr.shadows.add(refs, compared) {
		a.Client = party(c.Client)
		a.Server = party(c.Server)
		a.Node = tr.cfg.Node
		a.Time = r.Time
		tr.alerts.Send(a)
	}
}

// CountLookup counts a DNS lookup as a denial of the shadows that restrict the lookups of its workload, if only they deny it.
func (tr *Tracker) CountLookup(w *identity.Workload, name string) {
	rules := tr.stateAt(tr.index.View()).LookupsOf(w)
	allows := func(r policy.LookupRules) bool {
		r.Suspended = "" // a trial ends by itself
		allowed, _ := r.Decide(name)
		return allowed
	}
	if !allows(rules.Active) || allows(rules.Tried) {
		return
	}
	for _, p := range rules.Tried.Policies {
		tr.shadows.addLookup(store.PolicyRef{Key: p.Key(), Shadow: true})
	}
}

// addLookup counts a denied lookup if the shadow exists. The names are in the records of lookups, so it adds no edge.
func (s *shadows) addLookup(ref store.PolicyRef) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.seen[ref]; e != nil {
		e.Denied++
		e.dirty = true
	}
}

// countsForShadows reports whether a record stands for connections at one end, as seen in the workload's namespace.
func countsForShadows(r *flow.Record) bool {
	if r.Sensor != flow.InNamespace || r.Direction == 0 {
		return false
	}
	return r.Event != flow.Usage || r.Count > 0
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
		changed = tr.shadows.takeChanged()
		return changed
	})
	if err != nil {
		tr.shadows.redo(changed)
	}
	tr.health.WarnIf("evidence", err != nil, "shadow evidence is not stored: %v", err)
}

// Shadow returns the evidence of a shadow and the conditions for its promotion that are not met, or nil.
func (c *Counts) Shadow(ref store.PolicyRef) *api.Shadow {
	e := c.evidence(ref)
	if e == nil {
		return nil
	}
	refs := []store.PolicyRef{ref}
	out := &api.Shadow{
		Since:   e.Since,
		Passed:  e.Passed,
		Denied:  e.Denied,
		Opened:  e.Opened,
		Refused: e.Refused,
		Beyond:  e.Beyond,
		After:   e.After,
		Missing: slices.Concat(c.unproven(refs, 0), c.stillDenied(c.policies, refs, nil), c.used[ref.StoreKey()].Held),
	}
	for _, x := range e.Edges {
		row := api.ShadowEdge{
			Client:    x.Client.String(),
			Server:    x.Server.String(),
			Protocol:  x.Protocol.String(),
			Port:      x.Port,
			Direction: directionOf(x.ShadowKey).String(),
			Verdict:   "deny",
			Count:     x.Count,
			First:     x.First,
			Last:      x.Last,
			Examples:  x.Examples,
			Reason:    x.Reason,
		}
		if x.Opened {
			row.Verdict = "allow"
		}
		out.Edges = append(out.Edges, row)
	}
	return out
}
