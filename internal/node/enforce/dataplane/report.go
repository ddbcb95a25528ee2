package dataplane

import (
	"cmp"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// maxLag is how long a workload may be behind, for example on a change of its peers, before its rules are unconfirmed.
const maxLag = 5 * time.Second

// ActiveRules describes the active rules of all workloads.
func (dp *Manager) ActiveRules() state.Report {
	out := state.Report{Workloads: map[string]state.Rules{}, Starting: dp.health.WhyUnready() != ""}
	now := dp.desired.Snapshot()
	digest := state.Digest{}
	for _, w := range dp.all() {
		indexed := now.View.Workload(w.id)
		if indexed == nil {
			continue
		}
		active := w.Active()
		rules := state.Rules{Mode: active.Spec.Mode}
		shouldBeIsolated := now.SetOf(w.id) != now.Policies.Set
		switch lag := w.lag(); {
		case active.err != nil:
			rules.Problem = "its rules do not match policy: " + active.err.Error()
		case !active.Valid || active.policies == nil:
			rules.Problem = "its rules are not active yet"
		case now.UnreadableFor(w.id) != "":
			rules.Problem = "the daemon cannot read " + now.UnreadableFor(w.id)
		case active.isolated != shouldBeIsolated: // only this node knows which of its workloads should be quarantined
			rules.Problem = "a change of its quarantine is not active yet"
		case lag > maxLag:
			rules.Problem = fmt.Sprintf("its rules are %s behind", lag.Round(time.Second))
		default:
			rules.Policies = digest.Of(active.policies, indexed)
		}
		if active.isolated {
			rules.Quarantine = active.policies.Policies()[0].Spec.Reason
		}
		out.Workloads[state.RulesKey(indexed)] = rules
	}
	return out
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
