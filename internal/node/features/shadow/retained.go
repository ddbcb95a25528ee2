package shadow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// keepEnded is how long the ledger remembers that a text has ended. A node that is absent for longer has been forgotten.
const keepEnded = 7 * 24 * time.Hour

// retained is the ledger's record of one text of a policy or shadow: what any node has counted, including removed ones.
// Except for Passed, a count is the highest of any one node.
type retained struct {
	// Ended is when the text was last replaced or removed. The rest of the record is about the time after that.
	Ended time.Time `json:"ended,omitzero"`
	// Since is when the first node began to count.
	Since time.Time `json:"since,omitzero"`

	Hits     *store.PolicyHits `json:"hits,omitempty"`
	Evidence *store.Evidence   `json:"evidence,omitempty"`
	Passed   ledger.Counter    `json:"passed,omitzero"`
	Schedule schedule          `json:"schedule,omitzero"`
}

// schedule is an automatic promotion and the node that performs it. The later turn wins.
type schedule struct {
	Turn  uint64 `json:"turn"`
	After uint64 `json:"after"`
	Node  string `json:"node"`
}

var retainedRules = ledger.Rules[retained]{Merge: mergeRetained, Until: retained.until, Bytes: 8 << 20}

// keptKey returns the key of a text in the ledger.
func keptKey(ref store.PolicyRef, text store.Hash) string {
	return fmt.Sprintf("%s %x", ref.StoreKey(), text[:12])
}

// until returns zero while the text is in use: the longer a rule is idle, the more its record matters.
func (k retained) until() time.Time {
	if !k.Since.IsZero() || k.Ended.IsZero() {
		return time.Time{}
	}
	return k.Ended.Add(keepEnded)
}

func mergeRetained(a, b retained) retained {
	switch {
	case a.Ended.After(b.Ended):
		return a
	case b.Ended.After(a.Ended):
		a = retained{Ended: b.Ended}
	}

	a.Since = earliest(a.Since, b.Since)
	a.Passed = a.Passed.Merge(b.Passed)
	if b.Hits != nil {
		a.Hits = maxHits(cmp.Or(a.Hits, &store.PolicyHits{}), b.Hits)
	}
	if b.Evidence != nil {
		a.Evidence = maxEvidence(cmp.Or(a.Evidence, &store.Evidence{}), b.Evidence)
	}
	x, y := a.Schedule, b.Schedule
	if cmp.Or(cmp.Compare(x.Turn, y.Turn), cmp.Compare(x.After, y.After), cmp.Compare(x.Node, y.Node)) < 0 {
		a.Schedule = y
	}
	return a
}

// earliest returns the earlier of two times that are not zero.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// maxHits returns a with each count raised to that of b. Both may have counted the same connections.
func maxHits(a, b *store.PolicyHits) *store.PolicyHits {
	raise := func(h *store.Hit, o store.Hit) {
		*h = store.Hit{
			Allowed:   max(h.Allowed, o.Allowed),
			Denied:    max(h.Denied, o.Denied),
			WouldDeny: max(h.WouldDeny, o.WouldDeny),
			Last:      ordered.Later(h.Last, o.Last),
		}
	}
	out := cloneHits(a)
	out.Unobserved = max(a.Unobserved, b.Unobserved)
	out.Resumed = ordered.Later(a.Resumed, b.Resumed)
	raise(&out.Rest, b.Rest)
	for _, r := range b.Rules {
		raise(hitOfRule(out, directionOfHit(r), r.Index), r.Hit)
	}
	slices.SortFunc(out.Rules, func(x, y store.RuleHit) int {
		return cmp.Or(ordered.CompareBool(x.Ingress, y.Ingress), cmp.Compare(x.Index, y.Index))
	})
	return out
}

func directionOfHit(r store.RuleHit) policy.Direction {
	if r.Ingress {
		return policy.Ingress
	}
	return policy.Egress
}

// maxEvidence is like maxHits, for the evidence of a shadow.
func maxEvidence(a, b *store.Evidence) *store.Evidence {
	union := newEvidence(*a)
	union.Passed = max(a.Passed, b.Passed)
	union.Denied = max(a.Denied, b.Denied)
	union.Opened = max(a.Opened, b.Opened)
	union.Refused = max(a.Refused, b.Refused)
	union.Beyond = max(a.Beyond, b.Beyond)
	for _, x := range b.Edges {
		if known := union.edges[x.ShadowKey]; known != nil {
			x = maxEdge(known.ShadowEdge, x)
		}
		x.Examples = x.Examples[:min(len(x.Examples), maxExamples)]
		union.edges[x.ShadowKey] = &trackedEdge{ShadowEdge: x}
	}
	for _, p := range b.Phases {
		if known := union.phases[p.Service]; known != nil {
			p.Start, p.Early, p.Steady = p.Start || known.Start, max(p.Early, known.Early), max(p.Steady, known.Steady)
		}
		union.phases[p.Service] = &p
	}

	out := union.stored()
	if len(out.Edges) > maxShadowEdges {
		out.Beyond = max(out.Beyond, out.Edges[maxShadowEdges].Count, 1)
		out.Edges = out.Edges[:maxShadowEdges]
	}
	out.Phases = out.Phases[:min(len(out.Phases), maxPhases)]
	return out
}

// maxEdge merges two observations of an edge. The later one has the reason and the examples.
func maxEdge(a, b store.ShadowEdge) store.ShadowEdge {
	if cmp.Or(a.Last.Compare(b.Last), cmp.Compare(a.Reason, b.Reason), slices.Compare(a.Examples, b.Examples)) < 0 {
		a, b = b, a
	}
	a.Count = max(a.Count, b.Count)
	a.First = ordered.Earlier(a.First, b.First)
	return a
}

// addKept adds what removed nodes have counted. The counts then cover the time since the first node began, because a
// later node has counted for as long as it had workloads.
func (c *Counts) addKept() {
	for ref, p := range c.policies.ByRef {
		if !isReplicated(p.From) {
			continue
		}
		key := ref.StoreKey()
		k := c.tr.ledgerWriter.table.Get(keptKey(ref, c.texts[key]))
		u := cmp.Or(c.used[key], &use{})
		if ref.Shadow && u.Evidence != nil {
			u.Evidence = maxEvidence(u.Evidence, cmp.Or(k.Evidence, &store.Evidence{}))
			u.Evidence.Since = earliest(u.Evidence.Since, k.Since)
			u.Evidence.Passed = max(u.Evidence.Passed, k.Passed.Total())
			u.Evidence.After = cmp.Or(u.Evidence.After, k.Schedule.After)
		}
		if hits := cmp.Or(u.Hits, c.tr.hits.copyOf(ref.Key)); !ref.Shadow && hits != nil {
			u.Hits = maxHits(hits, cmp.Or(k.Hits, &store.PolicyHits{}))
			u.Hits.Since = earliest(u.Hits.Since, k.Since)
		}
		c.used[key] = u
	}
}

// isReplicated reports whether the policies of a source are the same on all nodes. A file of policyDir ends with its node.
func isReplicated(source string) bool {
	return source == store.SourceAPI || source == store.SourceKubernetes
}
