package shadow

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// A node adds to the ledger immediately what can change a decision: a connection that a shadow would deny, or the use of
// an idle rule. More of the same follows with a delay that grows with the age of the policy.

const (
	// maxLag limits that delay, and so what a node that ends without a warning takes along.
	maxLag = 10 * time.Minute
	// turnPerNode spreads the nodes over time when all have the same to add, so that only the first few do.
	turnPerNode = 100 * time.Millisecond
)

// clockUnset is earlier than any time of a correct clock.
var clockUnset = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// ledgerWriter adds the counts of this node to the ledger.
type ledgerWriter struct {
	table *ledger.Table[retained]
	turn  float64 // of this node among all, from 0 to 1

	mu    sync.Mutex
	of    *desired.Policies
	texts map[store.PolicyRef]*addedText // the replicated ones
}

// addedText is the state of one text of a policy.
type addedText struct {
	hash   store.Hash
	sum    string    // see textSum
	key    string    // in the ledger
	passed uint64    // the connections of a shadow that were added
	at     time.Time // when they last were
}

func newLedgerWriter(l *ledger.Ledger) *ledgerWriter {
	return &ledgerWriter{table: ledger.Register(l, "counts", retainedRules), turn: rand.Float64()}
}

// followLocked updates the texts.
func (h *ledgerWriter) followLocked(snap *desired.Policies) {
	if h.of == snap {
		return
	}
	next := map[store.PolicyRef]*addedText{}
	for ref, p := range snap.ByRef {
		if known := h.texts[ref]; known != nil && isReplicated(p.From) && h.of.ByRef[ref].Text == p.Text {
			next[ref] = known
		} else if isReplicated(p.From) {
			hash := store.HashOf(p.Text)
			next[ref] = &addedText{hash: hash, sum: textSum(p.Text), key: keptKey(ref, hash)}
		}
	}
	h.of, h.texts = snap, next
}

// restoreLedgerWriter assumes that the previous daemon has added its connections, unless the ledger has none.
func (tr *Tracker) restoreLedgerWriter(snap *desired.Policies) {
	h := tr.ledgerWriter
	if h.table == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.followLocked(snap)
	for ref, text := range h.texts {
		if e := tr.shadows.copyOf(ref); e != nil && h.table.Get(text.key).Passed.Total() > 0 {
			text.passed = e.Passed
		}
	}
}

// noteChange records which texts a plan ends, so that their counts restart if they return, and which promotions it
// schedules.
func (tr *Tracker) noteChange(p *desired.Plan) {
	h := tr.ledgerWriter
	if h.table == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range p.Diff {
		if x.Before == nil || !isReplicated(x.Before.From) {
			continue
		}
		text := store.HashOf(x.Before.Text)
		if x.After == nil || (isReplicated(x.After.From) && store.HashOf(x.After.Text) != text) {
			key := keptKey(x.PolicyRef, text)
			h.table.AddLocal(key, retained{Ended: ordered.Later(tr.now(), h.table.Get(key).Ended.Add(1))})
			delete(h.texts, x.PolicyRef)
		}
	}
	h.followLocked(p.After)
	for ref, after := range p.AutoPromote {
		if text := h.texts[ref]; text != nil {
			tr.schedule(text.key, after)
		}
	}
}

// schedule records that this node promotes a shadow.
func (tr *Tracker) schedule(key string, after uint64) {
	k := tr.ledgerWriter.table.Get(key)
	tr.ledgerWriter.table.Add(key, retained{Ended: k.Ended, Schedule: schedule{Turn: k.Schedule.Turn + 1, After: after, Node: tr.cfg.Node}})
}

// AddToLedger adds the counts of this node to the ledger. Unless all is set, it leaves those that can wait.
func (tr *Tracker) AddToLedger(all bool) {
	h := tr.ledgerWriter
	if h.table == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	now := tr.now()
	nodes := sync.OnceValues(tr.hub.Nodes)
	for ref, text := range h.texts {
		k := h.table.Get(text.key)
		update := retained{Ended: k.Ended}
		lag := time.Duration(float64(min(now.Sub(cmp.Or(k.Since, now))/8, maxLag)) * (1 + h.turn) / 2)
		if all {
			lag = 0
		}

		var since time.Time
		if e := tr.shadows.copyOf(ref); e != nil && e.Text == text.hash {
			since = e.Since
			due := now.Sub(text.at) >= lag
			update.Evidence = evidenceNews(e, cmp.Or(k.Evidence, &store.Evidence{}), due)
			if hasGrown(e.Passed, text.passed, due) {
				update.Passed = k.Passed.Increment(e.Passed - text.passed)
				text.passed, text.at = e.Passed, now
			}
			if update.Evidence != nil {
				text.at = now
			}
			tr.followSchedule(ref, text.key, e.After, nodes)
		} else if own := tr.hits.copyOf(ref.Key); !ref.Shadow && own != nil && own.Text == text.sum {
			since = own.Since
			update.Hits = hitsNews(own, cmp.Or(k.Hits, &store.PolicyHits{}), now.Add(-lag))
		}

		// A known start stays, so that a new node with a slow clock cannot make rules look idle. A start before the text last
		// ended is that of a node that has missed the end.
		if k.Since.IsZero() && since.After(clockUnset) && !since.Before(k.Ended) {
			update.Since = since
		}
		isNews := update.Hits != nil || update.Evidence != nil || update.Passed.Total() > 0
		if !isNews && !update.Since.IsZero() {
			alive, _ := nodes()
			isNews = all || now.Sub(since) >= time.Duration(h.turn*float64(len(alive))*float64(turnPerNode))
		}
		if isNews {
			h.table.Add(text.key, update)
		}
	}
}

// followSchedule takes over the automatic promotion of a shadow whose node was removed or has lost its state. own is the
// threshold on this node.
func (tr *Tracker) followSchedule(ref store.PolicyRef, key string, own uint64, nodes func() ([]string, []api.MissingNode)) {
	s := tr.ledgerWriter.table.Get(key).Schedule
	if own > 0 && s.After == 0 { // an earlier release has scheduled it
		tr.schedule(key, own)
	}
	if own > 0 || s.After == 0 || tr.desired.Signing.Verifies() { // another member could forge a schedule
		return
	}
	alive, missing := nodes()
	present := slices.Contains(alive, s.Node) || slices.ContainsFunc(missing, func(m api.MissingNode) bool { return m.Node == s.Node })
	if s.Node == tr.cfg.Node || (!present && slices.Min(alive) == tr.cfg.Node) {
		tr.shadows.arm(map[store.PolicyRef]uint64{ref: s.After})
		tr.schedule(key, s.After)
	}
}

// hasGrown reports whether a count must be added again: if it has doubled or, once that is due, has grown at all.
func hasGrown(own, known uint64, due bool) bool { return own > known && (due || own >= 2*known) }

// evidenceNews returns the part of the evidence that the ledger lacks, or nil.
func evidenceNews(own, known *store.Evidence, due bool) *store.Evidence {
	update := &store.Evidence{Denied: own.Denied, Opened: own.Opened, Refused: own.Refused, Beyond: own.Beyond}
	index := newEvidence(*known)
	for _, x := range own.Edges {
		if old := index.edges[x.ShadowKey]; old == nil || hasGrown(x.Count, old.Count, due) {
			update.Edges = append(update.Edges, x)
		}
	}
	for _, p := range own.Phases {
		old := index.phases[p.Service]
		addsStart := old != nil && p.Start && !old.Start
		addsSteady := old != nil && p.Steady > 0 && old.Steady == 0
		if old == nil || addsStart || addsSteady {
			update.Phases = append(update.Phases, p)
		}
	}

	grown := hasGrown(own.Denied, known.Denied, due) || hasGrown(own.Opened, known.Opened, due) ||
		hasGrown(own.Refused, known.Refused, due) || hasGrown(own.Beyond, known.Beyond, due)
	if !grown && len(update.Edges)+len(update.Phases) == 0 {
		return nil
	}
	return update
}

// hitsNews returns the counters with a later use than the ledger has. It returns nil if the ledger has a use after recent
// for each of them.
func hitsNews(own, known *store.PolicyHits, recent time.Time) *store.PolicyHits {
	if len(own.Rules) == 0 && own.Rest.Last.IsZero() {
		return nil // this node has had no connection for the policy
	}
	update := &store.PolicyHits{Rest: own.Rest, Unobserved: own.Unobserved, Resumed: own.Resumed}
	isNews := own.Unobserved > known.Unobserved+time.Minute
	isNews = isNews || (own.Rest.Last.After(known.Rest.Last) && !known.Rest.Last.After(recent))
	known = cloneHits(known) // hitOfRule adds to it
	for _, r := range own.Rules {
		if last := hitOfRule(known, directionOfHit(r), r.Index).Last; r.Last.After(last) {
			update.Rules = append(update.Rules, r)
			isNews = isNews || !last.After(recent)
		}
	}
	if !isNews {
		return nil
	}
	return update
}
