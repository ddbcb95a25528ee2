package shadow

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// hits counts the connections that each active rule decided on this node. It uses flow records, so it adds no cost
// to packets. Counters restart when the text of a policy changes.
type hits struct {
	mu     sync.Mutex
	of     map[policy.Key]*store.PolicyHits
	dirty  map[policy.Key]bool
	stored time.Time
}

// textSum hashes a text including surrounding whitespace, as stored counters require.
func textSum(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// follow starts counters for new policies and deletes those of removed ones.
func (h *hits) follow(snap *desired.Policies, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key := range h.of {
		if _, exists := snap.ByRef[store.PolicyRef{Key: key}]; !exists {
			delete(h.of, key)
			h.dirty[key] = true
		}
	}
	for s, p := range snap.ByRef {
		if s.Shadow {
			continue
		}
		sum := textSum(p.Text)
		if have := h.of[s.Key]; have == nil || have.Text != sum {
			h.of[s.Key] = &store.PolicyHits{Text: sum, Since: now}
			h.dirty[s.Key] = true
		}
	}
}

// restore loads the counters of a previous daemon.
func (h *hits) restore(of map[policy.Key]store.PolicyHits) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.of = make(map[policy.Key]*store.PolicyHits, len(of))
	h.dirty = map[policy.Key]bool{}
	for key, p := range of {
		h.of[key] = &p
	}
}

// note counts a record for the rule that decided it at the reporting end.
func (h *hits) note(r *flow.Record, s policy.SideDecision) {
	n := max(r.Count, 1)
	h.mu.Lock()
	defer h.mu.Unlock()
	use := func(key policy.Key, x func(*store.PolicyHits) *store.Hit) {
		p := h.of[key]
		if p == nil {
			return // the policy was just removed
		}
		u := x(p)
		switch {
		case s.Verdict == policy.Allow:
			u.Allowed += n
		case r.Event == flow.Denied:
			u.Denied += n
		default:
			u.WouldDeny += n
		}
		u.Last = ordered.Later(u.Last, r.Time)
		h.dirty[key] = true
	}
	if s.By != (policy.Key{}) {
		use(s.By, func(p *store.PolicyHits) *store.Hit { return hitOfRule(p, r.Direction, s.Index) })
		return
	}
	for _, key := range s.Isolators {
		use(key, func(p *store.PolicyHits) *store.Hit { return &p.Rest })
	}
}

func hitOfRule(p *store.PolicyHits, d policy.Direction, index int) *store.Hit {
	in := d == policy.Ingress
	i := slices.IndexFunc(p.Rules, func(r store.RuleHit) bool { return r.Ingress == in && r.Index == index })
	if i < 0 {
		i = len(p.Rules)
		p.Rules = append(p.Rules, store.RuleHit{Ingress: in, Index: index})
	}
	return &p.Rules[i].Hit
}

// copyOf returns a copy of the counters of an active policy, or nil.
func (h *hits) copyOf(key policy.Key) *store.PolicyHits {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.of[key] == nil {
		return nil
	}
	c := *h.of[key]
	c.Rules = slices.Clone(c.Rules)
	return &c
}

// RuleStats returns the counters of an active policy in rule order, or nil.
func (c *Counts) RuleStats(key policy.Key) *api.PolicyStats {
	ref := store.PolicyRef{Key: key}
	p, known := c.policies.ByRef[ref]
	have := c.tr.hits.copyOf(key)
	if !known || have == nil {
		return nil
	}
	if u := c.used[ref.StoreKey()]; u != nil && u.Hits != nil {
		have = u.Hits
	} else {
		have = &store.PolicyHits{Since: have.Since}
	}
	out := &api.PolicyStats{Since: have.Since, Rest: hitRow(&have.Rest), Uncounted: c.uncounted(ref)}
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		for i, r := range p.Rules(d) {
			row := api.RuleStats{Direction: d.String(), Index: i, Name: r.Name, Action: r.Action.String()}
			for _, x := range have.Rules {
				if x.Ingress == (d == policy.Ingress) && x.Index == i {
					row.Hits = hitRow(&x.Hit)
				}
			}
			out.Rules = append(out.Rules, row)
		}
	}
	return out
}

func hitRow(h *store.Hit) api.Hits {
	out := api.Hits{Allowed: h.Allowed, Denied: h.Denied, WouldDeny: h.WouldDeny}
	if !h.Last.IsZero() {
		out.Last = &h.Last
	}
	return out
}

// countRule counts a record for the rules of the end that reports it.
func (tr *Tracker) countRule(r *flow.Record, is policy.SideDecision) {
	if r.Sensor != flow.InNamespace || r.Direction != policy.Egress && r.Direction != policy.Ingress {
		return
	}
	switch r.Event {
	case flow.NewConnection, flow.Denied, flow.Usage:
		tr.hits.note(r, is)
	}
}

// hitsEvery is the interval at which counters are stored, and so how much a crash can lose.
const hitsEvery = 30 * time.Second

// storeHits writes changed counters, at most once in hitsEvery unless force is set.
func (tr *Tracker) storeHits(force bool) {
	h := &tr.hits
	h.mu.Lock()
	if len(h.dirty) == 0 || tr.now().Sub(h.stored) < hitsEvery && !force {
		h.mu.Unlock()
		return
	}
	of := make(map[policy.Key]*store.PolicyHits, len(h.dirty))
	for key := range h.dirty {
		of[key] = nil
		if p := h.of[key]; p != nil {
			c := *p
			c.Rules = append([]store.RuleHit(nil), p.Rules...)
			of[key] = &c
		}
	}
	h.dirty = map[policy.Key]bool{}
	h.stored = tr.now()
	h.mu.Unlock()
	err := tr.store.PutHits(of)
	tr.health.WarnIf("hits", err != nil, "rule counters are not stored: %v", err)
	if err != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		for key := range of {
			h.dirty[key] = true
		}
	}
}
