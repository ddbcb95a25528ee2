package desired

import (
	"context"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// expiryEvery is the interval at which expiry is checked. Go timers do not follow changes of the clock.
	expiryEvery = time.Second
	// expiresSoon is how long before its expiry a rule is listed in the status.
	expiresSoon = 7 * 24 * time.Hour
)

// routineExpiry removes expired rules and quarantines, and retries storing the emergency switch until ctx ends.
func (st *State) routineExpiry(ctx context.Context) error {
	return routine.Every(ctx, expiryEvery, func() {
		_ = st.storeSwitch(0) // the status reports a failure
		st.expireQuarantines()
		st.expireRules(ctx)
	})
}

// expireRules applies the rules that are valid at the current time. Setting the clock back restores expired rules.
func (st *State) expireRules(ctx context.Context) {
	st.watchClock()
	now := st.ExpiryNow()
	if !st.expiryDue(now) {
		return
	}
	st.change.Lock()
	defer st.change.Unlock()
	snap := st.Snapshot().Policies
	if err := st.activateAt(ctx, snap, now); err != nil {
		st.health.Warn("expiry", fmt.Sprintf("expired rules are still active: %v", err))
		return
	}
	st.alertExpired(snap, now)
}

// expiryDue reports whether the rules that are expired now differ from those that were removed or reported.
func (st *State) expiryDue(now time.Time) bool {
	snap := st.Snapshot().Policies
	expired := snap.Ended(now)
	removed := snap.Ended(snap.Time)
	reported := snap.Ended(st.lastExpiryCheck())
	return expired != removed || expired != reported
}

func (st *State) lastExpiryCheck() time.Time { return time.Unix(0, st.expiryChecked.Load()) }

// activateAt activates the rules of snap that are valid at now, if they differ. The caller holds the change lock.
func (st *State) activateAt(ctx context.Context, snap *Policies, now time.Time) error {
	newlyExpired := snap.Ended(now) - snap.Ended(snap.Time)
	if newlyExpired == 0 {
		return nil
	}
	next, err := snap.At(now)
	if err != nil {
		return err
	}
	st.health.Warn("expiry", "")
	st.swapSnapshot(func(s *Snapshot) { s.Policies = next })
	ctx, cancel := context.WithTimeout(ctx, SyncTimeout)
	defer cancel()
	synced := st.hooks.Dataplane.Sync(ctx, "expiry")
	if newlyExpired < 0 {
		st.log.Warn("the clock was set back, expired rules are active again", "count", -newlyExpired)
	} else {
		st.log.Info("rules expired", "count", newlyExpired, "workloads", synced)
	}
	return nil
}

// alertExpired raises alerts for rules that expired since the last check, including while no daemon was running. The
// caller holds the change lock.
func (st *State) alertExpired(snap *Policies, now time.Time) {
	from := snap.Ended(st.lastExpiryCheck())
	to := snap.Ended(now)
	for i := from; i < to; i++ {
		e := snap.Expiries[i]
		if e.Shadow || e.Trial != "" { // a trial is meant to end
			continue
		}
		st.alerts.Send(alert.Alert{
			Kind:     alert.Expired,
			Severity: alert.Low,
			Verdict:  policy.Deny,
			Count:    1,
			First:    e.At,
			Last:     e.At,
			Node:     st.cfg.Node,
			Client:   alert.Party{Service: "node"},
			Reason:   fmt.Sprintf("rule %s of %s expired at %s: %s", e.Rule, e.PolicyRef, e.At.UTC().Format(time.RFC3339), e.Effect),
			Breaks:   "policy " + e.PolicyRef.String(),
			Advice:   "if it is still needed, extend its expiry and apply it; otherwise remove it",
		})
	}
	st.expiryChecked.Store(now.UnixNano())
	if from == to {
		return
	}
	if err := st.store.PutExpiryCheck(now); err != nil {
		st.log.Warn("time of the last expiry check not stored", "err", err)
	}
}

// Expiring names the active rules that end within expiresSoon.
func (st *State) Expiring(snap *Policies) []string {
	now := st.ExpiryNow()
	var out []string
	for _, e := range snap.Expiries[snap.Ended(now):] {
		remaining := e.At.Sub(now)
		if e.Shadow || e.Trial != "" || remaining > expiresSoon {
			continue
		}
		at := e.At.UTC().Format(time.RFC3339)
		out = append(out, fmt.Sprintf("rule %s of %s expires in %s, at %s", e.Rule, e.PolicyRef, days(remaining), at))
	}
	return out
}

// days formats a duration, in days if it is long.
func days(d time.Duration) string {
	if d < 48*time.Hour {
		return d.Round(time.Second).String()
	}
	return fmt.Sprintf("%d days", int(d/(24*time.Hour)))
}
