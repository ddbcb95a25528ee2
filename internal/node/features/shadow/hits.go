package shadow

import (
	"encoding/hex"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// hits counts the connections that each active rule decided on this node. It uses flow records, so it adds no cost
// to packets. Counters restart when the text of a policy changes.
type hits struct {
	mu       sync.Mutex
	byPolicy map[policy.Key]*store.PolicyHits
	dirty    map[policy.Key]bool
	stored   time.Time
	vouched  time.Time // the stored value of [store.CountedUntil]
}

// textSum hashes a text including surrounding whitespace, as stored counters require.
func textSum(text string) string {
	sum := policyhistory.ExactHashOf(text)
	return hex.EncodeToString(sum[:])
}

// follow starts counters for new policies and deletes those of removed ones.
func (h *hits) follow(snap *desired.Policies, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key := range h.byPolicy {
		if _, exists := snap.ByRef[store.PolicyRef{Key: key}]; !exists {
			delete(h.byPolicy, key)
			h.dirty[key] = true
		}
	}
	for ref, p := range snap.ByRef {
		if ref.Shadow {
			continue
		}
		sum := textSum(p.Text)
		if counters := h.byPolicy[ref.Key]; counters == nil || counters.Text != sum {
			h.byPolicy[ref.Key] = &store.PolicyHits{Text: sum, Since: now}
			h.dirty[ref.Key] = true
		}
	}
}

// restore loads the counters of a previous daemon.
func (h *hits) restore(stored map[policy.Key]store.PolicyHits) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.byPolicy = make(map[policy.Key]*store.PolicyHits, len(stored))
	h.dirty = map[policy.Key]bool{}
	for key, p := range stored {
		h.byPolicy[key] = &p
	}
}

// resume notes in all counters that no daemon was counting between two times. The first is zero if it is not known.
func (h *hits) resume(stopped, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, p := range h.byPolicy {
		if gap := now.Sub(ordered.Later(stopped, ordered.Later(p.Since, p.Resumed))); gap > 0 && !stopped.IsZero() {
			p.Unobserved += gap
			p.Resumed = now
			h.dirty[key] = true
		}
	}
}

// note counts a record for the rule that decided it at the reporting end.
func (h *hits) note(r *flow.Record, decision policy.SideDecision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	// A policy has no counters if it was just removed.
	if key := decision.By; key != (policy.Key{}) {
		if p := h.byPolicy[key]; p != nil {
			countHit(hitOfRule(p, r.Direction, decision.Index), r, decision.Verdict)
			h.dirty[key] = true
		}
		return
	}
	for _, key := range decision.Isolators {
		if p := h.byPolicy[key]; p != nil {
			countHit(&p.Rest, r, decision.Verdict)
			h.dirty[key] = true
		}
	}
}

// countHit adds the connections of a record to a counter.
func countHit(hit *store.Hit, r *flow.Record, verdict policy.Verdict) {
	n := max(r.Count, 1)
	switch {
	case verdict == policy.Allow:
		hit.Allowed += n
	case r.Event == flow.Denied:
		hit.Denied += n
	default:
		hit.WouldDeny += n
	}
	hit.Last = ordered.Later(hit.Last, r.Time)
}

// hitOfRule returns the counter of a rule, which it adds if necessary.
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
	return cloneHits(h.byPolicy[key])
}

func cloneHits(p *store.PolicyHits) *store.PolicyHits {
	if p == nil {
		return nil
	}
	c := *p
	c.Rules = slices.Clone(p.Rules)
	return &c
}

// RuleStats returns the counters of an active policy in rule order, or nil.
func (c *Counts) RuleStats(key policy.Key) *api.PolicyStats {
	ref := store.PolicyRef{Key: key}
	p, known := c.policies.ByRef[ref]
	local := c.tr.hits.copyOf(key)
	if !known || local == nil {
		return nil
	}
	counters := &store.PolicyHits{Since: local.Since, Unobserved: local.Unobserved, Resumed: local.Resumed} // if no node has reported any
	if u := c.used[ref.StoreKey()]; u != nil && u.Hits != nil {
		counters = u.Hits
	}
	out := &api.PolicyStats{Since: counters.Since, Rest: hitRow(&counters.Rest), Uncounted: c.uncounted(ref)}
	out.UnobservedSeconds, out.Resumed = counters.Unobserved.Seconds(), counters.Resumed
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		for i, r := range p.Rules(d) {
			row := api.RuleStats{Direction: d.String(), Index: i, Name: r.Name, Action: r.Action.String()}
			for _, x := range counters.Rules {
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
func (tr *Tracker) countRule(r *flow.Record, decision policy.SideDecision) {
	hasDirection := r.Direction == policy.Egress || r.Direction == policy.Ingress
	if r.Sensor != flow.InNamespace || !hasDirection {
		return
	}
	switch r.Event {
	case flow.NewConnection, flow.Denied, flow.Usage:
		tr.hits.note(r, decision)
	}
}

// hitsEvery is the interval at which counters are stored, and so how much a crash can lose.
const hitsEvery = 30 * time.Second

// storeHits writes changed counters, at most once in hitsEvery unless force is set.
func (tr *Tracker) storeHits(force bool) {
	changed := tr.hits.takeChanged(tr.now(), force)
	err := tr.store.PutHits(changed)
	if err == nil && tr.hits.takeVouch(tr.now(), force) {
		err = store.PutValue(tr.store, store.CountedUntil, tr.now())
	} else if len(changed) == 0 {
		return
	}
	tr.health.WarnIf("hits", err != nil, "rule counters are not stored: %v", err)
	if err != nil {
		tr.hits.redo(changed)
	}
}

// vouchEvery is the interval at which the daemon stores that it is counting, and so how much longer a crash can seem.
const vouchEvery = 5 * time.Minute

// takeVouch reports whether it is time to store that the daemon is counting.
func (h *hits) takeVouch(now time.Time, force bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	due := len(h.byPolicy) > 0 && (force || now.Sub(h.vouched) >= vouchEvery)
	if due {
		h.vouched = now
	}
	return due
}

// takeChanged returns copies of the changed counters if a write is due. Those of a removed policy are nil.
func (h *hits) takeChanged(now time.Time, force bool) map[policy.Key]*store.PolicyHits {
	h.mu.Lock()
	defer h.mu.Unlock()
	due := force || now.Sub(h.stored) >= hitsEvery
	if !due || len(h.dirty) == 0 {
		return nil
	}
	changed := make(map[policy.Key]*store.PolicyHits, len(h.dirty))
	for key := range h.dirty {
		changed[key] = cloneHits(h.byPolicy[key])
	}
	h.dirty = map[policy.Key]bool{}
	h.stored = now
	return changed
}

// redo marks counters that could not be written as changed again.
func (h *hits) redo(unwritten map[policy.Key]*store.PolicyHits) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key := range unwritten {
		h.dirty[key] = true
	}
}
