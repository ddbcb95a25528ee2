package state

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Expiry is a rule with an expiry time.
type Expiry struct {
	PolicyRef
	Rule   string // "shop/cart egress[0] (migration)"
	At     time.Time
	Effect string // the effect of its expiry on traffic
	Trial  string // the service whose trial ends with it, if any
}

// expiries lists the rules that have an expiry time, sorted by that time.
func expiries(byRef map[PolicyRef]Policy) []Expiry {
	var out []Expiry
	for ref, p := range byRef {
		for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
			for i, r := range p.Rules(dir) {
				if r.Expires.IsZero() {
					continue
				}
				e := Expiry{
					PolicyRef: ref,
					Rule:      fmt.Sprintf("%s %s[%d]", &p.Policy, dir, i),
					At:        r.Expires,
					Effect:    "traffic that only this rule allowed is denied now",
					Trial:     trial.ServiceOf(&p.Policy),
				}
				if r.Action != policy.ActionAllow {
					e.Effect = "traffic that only this rule denied is allowed now"
				}
				if r.Name != "" {
					e.Rule += " (" + r.Name + ")"
				}
				out = append(out, e)
			}
		}
	}
	slices.SortFunc(out, func(a, b Expiry) int { return cmp.Or(a.At.Compare(b.At), ComparePolicyRefs(a.PolicyRef, b.PolicyRef)) })
	return out
}

// Ended returns how many of the Expiries have passed at a time.
func (snap *Policies) Ended(t time.Time) int {
	return sort.Search(len(snap.Expiries), func(i int) bool { return snap.Expiries[i].At.After(t) })
}

// ExpiriesByPolicy groups the expiring rules by policy.
func (snap *Policies) ExpiriesByPolicy() map[PolicyRef][]Expiry {
	out := map[PolicyRef][]Expiry{}
	for _, e := range snap.Expiries {
		out[e.PolicyRef] = append(out[e.PolicyRef], e)
	}
	return out
}

// ExpiryOf returns when the next rule of a policy expires, and the rules that have expired.
func ExpiryOf(ruleExpiries []Expiry, now time.Time) (next *time.Time, ended []string) {
	for _, e := range ruleExpiries {
		if e.At.After(now) {
			return &e.At, ended
		}
		ended = append(ended, e.Rule)
	}
	return nil, ended
}
