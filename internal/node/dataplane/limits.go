package dataplane

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane/partial"
	"github.com/bulkhead-firewall/bulkhead/internal/node/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// entriesHeadroom is the factor by which a workload may exceed maxEntries, so that operators get an alert before
// any peer is refused.
const entriesHeadroom = 2

// Reasons why a policy is applied only in part.
var (
	errLimit    = errors.New("bound reached")
	errDeferred = errors.New("isolation is deferred until the Kubernetes API has listed pods, namespaces, Services and policies")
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
	if spec.Mode == policy.Learn {
		w.reportEntries(g, 0)
		return nil, nil
	}
	w.reportEntries(g, entries)
	// A container that starts now has no traffic to cut, and must not start unprotected.
	deferred := coverage != Complete && w.wasRunning()
	if !deferred && entries <= limit {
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
	if partial.Entries(spec.Sides) > limit {
		spec.Sides, reduced = partial.Fit(spec.Sides, active, limit), w.limitError(entries)
	}
	if reduced != nil && !spec.Sides.Egress.Judged() && !spec.Sides.Ingress.Judged() {
		spec.Mode = policy.Learn
	}
	return reduced, nil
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
	w.dp.health.Warn("bound "+w.id, text)
	if level > g.limits.entriesLevel {
		verdict := policy.Allow
		if level == entriesHeadroom {
			verdict = policy.Deny
		}
		w.alertLimit(alert.High, verdict, text, "use CIDR blocks instead of single peers, split the service, or raise maxEntries in the configuration of bulkheadd")
	}
	g.limits.entriesLevel = level
}

func (w *workload) alertLimit(severity alert.Severity, verdict policy.Verdict, reason, advice string) {
	now := w.dp.now()
	w.dp.alerts.Send(alert.Alert{Kind: alert.Bound, Severity: severity, Time: now, First: now, Last: now, Count: 1, Node: w.dp.cfg.Node,
		Client: alert.Party{Service: "node"}, Server: alert.Party{Workload: w.String()}, Reason: reason, Verdict: verdict, Advice: advice})
}

// limitState is the state of the periodic checks of a workload's limits.
type limitState struct {
	entriesLevel int    // how many times maxEntries was exceeded at the last report
	byPortRounds int    // consecutive rounds in which responses were recognized by port
	passed       uint64 // Workload.passed when the sets were last found nearly empty
}

// byPortAlertRounds is when a fallback to ports raises an alert: later than it lasts after a successful reclaim.
const byPortAlertRounds = 12

// checkReplySets measures the sets that packets fill, and reclaims and reports reply sets that overflowed.
func (w *workload) checkReplySets(g *nsHandle) {
	l, passed := &g.limits, w.passed()
	if g.ns == nil || passed != 0 && passed == l.passed {
		return
	}
	sets, err := g.ns.Fill()
	byPort := false
	l.passed = passed
	for _, s := range sets {
		if byPort = byPort || s.ByPort(); byPort || s.Elements*100 > s.Size {
			l.passed = 0
		}
	}
	if byPort {
		err = g.ns.ReclaimReplies()
	}
	if err != nil && !errors.Is(err, firewall.ErrGone) {
		w.dp.netlinkErrors.Count(telemetry.NetlinkCounters, err)
		w.log.Warn("reply sets not checked", "err", err)
	}
	w.replyFill.Store(&sets)
	spec := w.Active().Spec
	w.reportByPort(l, byPort && spec.Mode == policy.Enforce && (spec.Sides.Egress.Judged() || spec.Sides.Ingress.Judged()))
}

func (w *workload) reportByPort(l *limitState, byPort bool) {
	if !byPort {
		l.byPortRounds = 0
		w.dp.health.Warn("replies "+w.id, "")
		return
	}
	text := w.String() + ": a reply set is full, so some responses are recognized by port instead of by peer; allowed traffic passes"
	w.dp.health.Warn("replies "+w.id, text)
	if l.byPortRounds++; l.byPortRounds == byPortAlertRounds {
		w.alertLimit(alert.Low, policy.Allow, text, "if this load is expected, add replicas or drop CAP_NET_RAW from the container; otherwise look for a scan")
	}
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
		fullest("dns-names", func(w *workload) float64 { return w.names.Fill() }),
		fullest("dns-answers", func(w *workload) float64 { load, _ := w.names.load.Load().(float64); return load }),
	}
	for limit, prefix := range limitedSets {
		out = append(out, fullest(limit, func(w *workload) float64 {
			return max(fillOf(w.seenFill.Load(), prefix), fillOf(w.replyFill.Load(), prefix))
		}))
	}
	return out
}

func fillOf(sets *[]firewall.SetFill, prefix string) (fill float64) {
	if sets == nil {
		return 0
	}
	for _, s := range *sets {
		if strings.HasPrefix(s.Set, prefix) && s.Size > 0 {
			fill = max(fill, float64(s.Elements)/float64(s.Size))
		}
	}
	return fill
}
