package dataplane

import (
	"cmp"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxLag is how long a workload may be behind, for example on a change of its peers, before its rules are unconfirmed.
const maxLag = 5 * time.Second

// ActiveRules describes the active rules of all workloads.
func (dp *Manager) ActiveRules() state.Report {
	out := state.Report{Workloads: map[string]state.Rules{}, Starting: dp.health.WhyUnready() != "", Orders: true, SkipsOrdered: true}
	defer dp.desired.FlushQuarantines() // a quarantine that this node has confirmed must outlast a crash
	now := dp.desired.Snapshot()
	digest := state.Digest{}
	out.Refuses, out.Refused = true, now.Ordered.Sum()
	for _, w := range dp.all() {
		indexed := now.View.Workload(w.id)
		if indexed == nil {
			continue
		}
		if w.hasOtherRefusals(now, now.View) {
			out.Refused = 0
		}
		active := w.Active()
		rules := state.Rules{Mode: active.Spec.Mode}
		rules.Problem = w.problem(active, now)
		if rules.Problem == "" {
			rules.Policies = digest.Of(active.policies, indexed)
			rules.Lookups = state.LookupsDigest(active.policies, indexed)
			wanted := now.SetOf(w.id)
			rules.Superseded = wanted != active.policies && digest.Of(wanted, indexed) != rules.Policies
		}
		if active.isolated {
			rules.Quarantine = state.QuarantineReason(active.policies)
			rules.Predicate = state.QuarantinePredicate(active.policies)
			rules.AwaitsLabels = active.policies == now.Unidentified[w.id]
			rules.NoResponse = now.Quarantines[w.id] == nil
		}
		out.Workloads[state.RulesKey(indexed)] = rules
	}
	return out
}

// problem explains why the active rules of a workload cannot be confirmed, or returns "".
func (w *workload) problem(active activeRules, now *state.State) string {
	shouldBeIsolated := now.SetOf(w.id) != now.Policies.Set
	switch why, lag := w.fault(active, now), w.lag(); {
	case why != "":
		return why
	case active.isolated != shouldBeIsolated: // only this node knows the quarantines of its responses
		return "a change of its quarantine is not active yet"
	case lag > maxLag:
		return fmt.Sprintf("its rules are %s behind", lag.Round(time.Second))
	}
	return ""
}

// fault is like problem, but ignores a change that is on its way.
func (w *workload) fault(active activeRules, now *state.State) string {
	switch {
	case active.err != nil:
		return "its rules do not match policy: " + active.err.Error()
	case !active.Valid || active.policies == nil:
		return "its rules are not active yet"
	case now.UnreadableFor(w.id) != "":
		return "the daemon cannot read " + now.UnreadableFor(w.id)
	}
	return w.nodeFault()
}

// Confirmed describes the rules that the kernel has for a workload, for the history.
type Confirmed struct {
	Policies    *policy.Set // nil only with a Problem
	Mode        policy.Mode
	Quarantined bool
	Problem     string
	Losses      uint64    // flow records that were lost or did not fit into a set, since the daemon started
	Inherited   bool      // an earlier daemon had the workload
	Started     time.Time // of an adopted workload; zero if unknown

	// Age is how long ago the kernel may have ceased to have the rules of the previous result.
	Age time.Duration
}

// Confirmed returns the rules of a workload, or false before the first attempt to write them.
func (dp *Manager) Confirmed(id string) (Confirmed, bool) {
	w := dp.lookup(id)
	if w == nil {
		return Confirmed{}, false
	}
	active := w.Active()
	c := Confirmed{
		Policies: active.policies, Mode: active.Spec.Mode, Quarantined: active.isolated,
		Problem: w.fault(active, dp.desired.Snapshot()), Losses: w.overflow.Load(), Inherited: w.adopted, Age: w.changingFor(),
		Started: w.Record().Started,
	}
	switch lag := w.lag(); {
	case !active.Valid && active.err == nil: // another program changed the rules after they were last verified
		c.Age = sweepEvery
	case c.Problem == "" && lag > maxLag:
		c.Problem, c.Age = "its rules are behind", lag
	}
	if reader := w.flowLog.Reader(); reader != nil {
		stats := reader.Stats()
		c.Losses += stats.Lost + stats.Doubtful + flowlog.Unproven(reader)
	}
	return c, active.policies != nil || active.err != nil
}

// readOutgoingUsage reads the counters before the policies or the mode of a workload change, so that the history
// attributes them to the rules that counted them.
func (w *workload) readOutgoingUsage(r requests) {
	me := r.wanted.View.Workload(w.id)
	if me == nil || r.before.policies == nil {
		return
	}
	if r.wanted.ModeOf(resolve.PodPeer(me)) != r.before.Spec.Mode || !r.wanted.SetOf(w.id).SameFor(r.before.policies, me) {
		w.usage.Read()
	}
}

// lag returns the age of the oldest change that the workload has not applied.
func (w *workload) lag() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if since := cmp.Or(w.applying, w.behind); !since.IsZero() {
		return time.Since(since)
	}
	return 0
}

// changingFor returns the duration of the current reconcile, or 0.
func (w *workload) changingFor() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changing.IsZero() {
		return 0
	}
	return time.Since(w.changing)
}
