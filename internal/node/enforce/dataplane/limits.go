package dataplane

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/partial"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// entriesHeadroom is the factor by which a workload may exceed maxEntries, so that operators get an alert before
// any peer is refused.
const entriesHeadroom = 2

// Reasons why a policy is applied only in part.
var (
	errUnreadable = errors.New("it keeps its earlier rules, because a stored policy cannot be read")
	errLimit      = errors.New("bound reached")
	errDeferred   = errors.New("isolation is deferred until the Kubernetes API has listed pods, namespaces, Services and policies")
)

// Coverage describes how much of the cluster the identity index and the policies cover.
type Coverage int32

const (
	Complete Coverage = iota
	Stale             // complete when it was cached, and being refreshed
	Partial           // never complete so far
)

// SetCoverage sets the coverage. Running workloads are not newly isolated until it is Complete.
func (dp *Manager) SetCoverage(c Coverage) {
	if Coverage(dp.coverage.Swap(int32(c))) != c {
		dp.ReconcileAll("cluster view")
	}
}

// Coverage returns the value of the last SetCoverage.
func (dp *Manager) Coverage() Coverage { return Coverage(dp.coverage.Load()) }

// constrain reduces spec to the part that can be applied without cutting allowed traffic. reduced is the reason if
// it did. It may open the namespace.
func (w *workload) constrain(ctx context.Context, g *nsHandle, spec *firewall.Spec, coverage Coverage) (reduced, err error) {
	entries, limit := partial.Entries(spec.Sides), entriesHeadroom*w.dp.cfg.MaxEntries
	now := w.dp.desired.Snapshot()
	unreadable := now.UnreadableFor(w.id)
	frozen := g.freeze.applies(w.adopted && unreadable != "", spec.Mode)
	if spec.Mode == policy.Learn {
		w.reportEntries(g, 0)
		return nil, nil
	}
	w.reportEntries(g, entries)
	// A container that starts now has no traffic to cut, and must not start unprotected.
	deferred := coverage != Complete && w.wasRunning()
	if !deferred && !frozen && entries <= limit {
		return nil, nil
	}
	active, err := w.activeSides(ctx, g, spec.Mode)
	if err != nil {
		return nil, err
	}
	if deferred {
		if sides := partial.Defer(spec.Sides, active, coverage == Stale); !sides.Equal(spec.Sides) {
			spec.Sides, reduced = sides, errDeferred
		}
	}
	if frozen {
		onlyUnreadable := func(dir policy.Direction) bool { return now.OnlyUnreadable(now.View.Workload(w.id), dir) }
		if sides := partial.Freeze(spec.Sides, active, onlyUnreadable); !sides.Equal(spec.Sides) {
			spec.Sides, reduced = sides, fmt.Errorf("%w: %s", errUnreadable, unreadable)
		}
	}
	if partial.Entries(spec.Sides) > limit {
		spec.Sides, reduced = partial.Fit(spec.Sides, active, limit), w.limitError(entries)
	}
	if reduced != nil && !spec.Sides.Egress.Judged() && !spec.Sides.Ingress.Judged() {
		spec.Mode = policy.Learn
	}
	return reduced, nil
}

// freeze tracks whether a workload still has the rules that it had when the daemon started with an unreadable policy.
type freeze struct {
	mode         policy.Mode
	began, ended bool
}

// applies reports whether the rules are kept. A quarantine or another mode replaces them for good.
func (f *freeze) applies(wanted bool, mode policy.Mode) bool {
	f.ended = f.ended || !wanted || f.began && mode != f.mode
	f.mode, f.began = mode, true
	return !f.ended
}

// wasRunning reports whether the container started before this daemon could apply its rules.
func (w *workload) wasRunning() bool { return w.adopted || !w.Record().StartSeen }

// egressDeferred reports whether constrain will keep the active egress permissions instead of enforcing those of spec.
func (w *workload) egressDeferred(ctx context.Context, g *nsHandle, spec firewall.Spec, coverage Coverage) bool {
	if coverage == Complete || spec.Mode != policy.Enforce || !w.wasRunning() {
		return false
	}
	active, err := w.activeSides(ctx, g, spec.Mode) // constrain returns the error
	return err != nil || coverage == Partial || spec.Sides.Egress.Isolated && !active.Egress.Isolated
}

// activeSides returns the policy that the kernel applies in a mode. After a restart, only the kernel knows it.
func (w *workload) activeSides(ctx context.Context, g *nsHandle, mode policy.Mode) (policy.Sides, error) {
	if err := w.open(ctx, g, nil); err != nil {
		return policy.Sides{}, err
	}
	return g.ns.ActiveSides(mode), nil
}

func (w *workload) limitError(entries int) error {
	most := w.dp.cfg.MaxEntries
	effect := fmt.Sprintf("all are applied, but new peers will be refused beyond %d", entriesHeadroom*most)
	if entries > entriesHeadroom*most {
		effect = "active peers stay and removals apply, but additions that do not fit are refused"
	}
	return fmt.Errorf("%w: %s: %d entries, bound %d (maxEntries); %s", errLimit, w, entries, most, effect)
}

// reportEntries warns while a workload exceeds maxEntries. It alerts when that begins and when the headroom runs out.
func (w *workload) reportEntries(g *nsHandle, entries int) {
	level, text := min(max(0, entries-1)/w.dp.cfg.MaxEntries, entriesHeadroom), ""
	if level > 0 {
		text = w.limitError(entries).Error()
	}
	w.scope.Warn("bound", text)
	if level > g.entriesLevel {
		verdict := policy.Allow
		if level == entriesHeadroom {
			verdict = policy.Deny
		}
		w.scope.AlertLimit(alert.Party{Service: "node"}, alert.High, verdict, text, "use CIDR blocks instead of single peers, split the service, or raise maxEntries in the configuration of bulkheadd")
	}
	g.entriesLevel = level
}

// limitedSets maps values of the limit label to the prefix of the sets' names.
var limitedSets = map[string]string{
	"seen-peers": "seen_", "denied-peers": "denied_", "served-clients": "served", "udp-requests": "clients", "spill": "spill_",
	"reply-ports": "ports_", "udp-cache": "recent_", "fragments": "pieces", "resets": "refused", "guest-clients": "accepted",
}

func (dp *Manager) fillCollectors() []prometheus.Collector {
	fullest := func(limit string, of func(*workload) float64) prometheus.Collector {
		return telemetry.Fill(limit, func() (fill float64) {
			for _, w := range dp.all() {
				fill = max(fill, of(w))
			}
			return fill
		})
	}
	out := []prometheus.Collector{
		telemetry.Fill("workloads", func() float64 { return float64(dp.Count()) / maxWorkloads }),
		telemetry.Fill("identities", dp.index.Fill),
		telemetry.Fill("entries", func() float64 { return dp.mostEntries() / float64(dp.cfg.MaxEntries) }),
		fullest("dns-names", func(w *workload) float64 { table, _ := w.names.Fill(); return table }),
		fullest("dns-answers", func(w *workload) float64 { _, queue := w.names.Fill(); return queue }),
	}
	for limit, prefix := range limitedSets {
		out = append(out, fullest(limit, func(w *workload) float64 { return w.usage.Fill(prefix) }))
	}
	return out
}
