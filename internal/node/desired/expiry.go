package desired

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// expiryBeat is the interval at which expiry is checked. Go timers do not follow changes of the clock.
	expiryBeat = time.Second
	// expiresSoon is how long before its end status names a rule.
	expiresSoon = 7 * 24 * time.Hour
	// clockSlack is how far the clock may be behind the newest generation without a warning.
	clockSlack = time.Minute
)

// expiry is a rule with an expiry time.
type expiry struct {
	store.PolicyRef
	rule string // "shop/cart egress[0] (migration)"
	at   time.Time
	then string // what holds from then on
}

// expiries lists the rules that end, or have ended, by time.
func expiries(held map[store.PolicyRef]Policy) []expiry {
	var out []expiry
	for s, h := range held {
		for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
			for i, r := range h.Rules(dir) {
				if r.Expires.IsZero() {
					continue
				}
				e := expiry{s, fmt.Sprintf("%s %s[%d]", &h.Policy, dir, i), r.Expires, "traffic that only this rule allowed is denied now"}
				if r.Action != policy.ActionAllow {
					e.then = "traffic that only this rule denied is allowed now"
				}
				if r.Name != "" {
					e.rule += " (" + r.Name + ")"
				}
				out = append(out, e)
			}
		}
	}
	slices.SortFunc(out, func(a, b expiry) int {
		if c := a.at.Compare(b.at); c != 0 {
			return c
		}
		return store.ComparePolicyRefs(a.PolicyRef, b.PolicyRef)
	})
	return out
}

// ended is how many of the endings have passed at a time.
func (snap *Policies) ended(t time.Time) int {
	return sort.Search(len(snap.ends), func(i int) bool { return snap.ends[i].at.After(t) })
}

// ExpiryNow is the time by which rules expire: the clock's, but never before the newest generation. A
// machine that starts with a clock in the past does not bring expired rules back.
func (st *State) ExpiryNow() time.Time {
	now := st.now()
	if newest := time.Unix(0, st.newest.Load()); newest.After(now) {
		return newest
	}
	return now
}

// routineExpiry ends rules when their time has come, until ctx ends.
func (st *State) routineExpiry(ctx context.Context) error {
	return routine.Every(ctx, expiryBeat, func() { st.expireRules(ctx) })
}

// expireRules applies the rules that are valid at the current time. Setting the clock back restores expired rules.
func (st *State) expireRules(ctx context.Context) {
	now := st.ExpiryNow()
	text := ""
	if behind := now.Sub(st.now()); behind > clockSlack {
		text = fmt.Sprintf("the clock is %v behind the newest change of policies: rules expire by the time of that change", behind.Round(time.Second))
	}
	st.health.Warn("clock", text)
	if snap := st.Snapshot().Policies; snap.ended(now) == snap.ended(snap.at) && snap.ended(now) == snap.ended(time.Unix(0, st.expiryChecked.Load())) {
		return
	}
	st.change.Lock()
	defer st.change.Unlock()
	snap := st.Snapshot().Policies
	was, is := snap.ended(snap.at), snap.ended(now)
	if was != is {
		next, err := snap.as(now)
		if err != nil {
			st.health.Warn("expiry", fmt.Sprintf("expired rules are still active: %v", err))
			return
		}
		st.health.Warn("expiry", "")
		st.swapSnapshot(func(s *Snapshot) { s.Policies = next })
		wait, cancel := context.WithTimeout(ctx, SyncTimeout)
		defer cancel()
		held := st.hooks.Dataplane.Sync(wait, "expiry")
		if is < was {
			st.log.Warn("the clock was set back, expired rules are active again", "count", was-is)
		} else {
			st.log.Info("rules expired", "count", is-was, "workloads", held)
		}
	}
	st.alertExpired(snap, now)
}

// alertExpired raises alerts for rules that expired since the last check, including while no daemon was running. The
// caller holds the change lock.
func (st *State) alertExpired(snap *Policies, now time.Time) {
	from, to := snap.ended(time.Unix(0, st.expiryChecked.Load())), snap.ended(now)
	for i := from; i < to; i++ {
		e := snap.ends[i]
		if e.Shadow {
			continue
		}
		st.alerts.Send(alert.Alert{
			Kind: alert.Expired, Severity: alert.Low, Verdict: policy.Deny, Count: 1, First: e.at, Last: e.at, Node: st.cfg.Node,
			Client: alert.Party{Service: "node"},
			Reason: fmt.Sprintf("rule %s of %s expired at %s: %s", e.rule, e.PolicyRef, e.at.UTC().Format(time.RFC3339), e.then),
			Breaks: "policy " + e.PolicyRef.String(),
			Advice: "if it is still needed, extend its expiry and apply it; otherwise remove it",
		})
	}
	st.expiryChecked.Store(now.UnixNano())
	if from == to {
		return
	}
	if err := st.store.PutLooked(now); err != nil {
		st.log.Warn("time of the last expiry check not stored", "err", err)
	}
}

// Expiring names the active rules that end within expiresSoon.
func (st *State) Expiring(snap *Policies) []string {
	now := st.ExpiryNow()
	var out []string
	for _, e := range snap.ends[snap.ended(now):] {
		if left := e.at.Sub(now); !e.Shadow && left <= expiresSoon {
			out = append(out, fmt.Sprintf("rule %s of %s expires in %s, at %s", e.rule, e.PolicyRef, days(left), e.at.UTC().Format(time.RFC3339)))
		}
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

// ExpiriesByPolicy sorts the endings by policy.
func (snap *Policies) ExpiriesByPolicy() map[store.PolicyRef][]expiry {
	out := map[store.PolicyRef][]expiry{}
	for _, e := range snap.ends {
		out[e.PolicyRef] = append(out[e.PolicyRef], e)
	}
	return out
}

// ExpiryOf is when the next of a policy's rules ends, and which have ended.
func ExpiryOf(ends []expiry, now time.Time) (next *time.Time, ended []string) {
	for _, e := range ends {
		if e.at.After(now) {
			return &e.at, ended
		}
		ended = append(ended, e.rule)
	}
	return nil, ended
}
