package explain

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// fix returns the edit with which "bulkhead allow" would allow the connection at this end, or the rule that prevents it.
func (a *explainer) fix() *Fix {
	// The set lacks the rules that have expired. Any time before its next expiry keeps them expired in an edited policy.
	now := effect.Forever
	if next, expires := a.set.NextExpiry(time.Time{}); expires {
		now = next.Add(-time.Nanosecond)
	}

	calls := slices.DeleteFunc(permit.CallsOf(a.view, a.c), func(c permit.Call) bool {
		return c.Only != nil && !slices.Contains(c.Only, a.dir)
	})
	for i := range calls {
		calls[i].Only = []policy.Direction{a.dir}
	}
	w := permit.New(permit.Options{View: a.view, Set: a.set, Now: now})
	if err := w.Allow(calls...); err != nil {
		return &Fix{Text: err.Error()}
	}

	// The caller's evaluation may know more than policies, such as a quarantine.
	edits, err := w.Edits()
	if err != nil || len(edits) != 1 || a.evaluate(w.Result().At(now), a.c).Side(a.dir).Verdict != policy.Allow {
		return nil
	}

	e := edits[0]
	if e.Before == nil {
		return &Fix{Text: "add a policy", YAML: e.After.Text}
	}
	if e.After.Spec.Lookups != nil && len(e.Added(a.dir)) == 0 {
		return &Fix{Text: "add to " + where(e.Before, "spec.lookups.names"), YAML: "- " + a.c.Lookup + "\n"}
	}
	rules, err := policytext.MarshalRules(a.dir, e.Added(a.dir))
	if err != nil {
		return nil
	}
	return &Fix{Text: "add to " + where(e.Before, "spec."+a.dir.String()), YAML: rules}
}

// where describes a field of a policy, including its file position if known.
func where(p *policy.Policy, field string) string {
	text := fmt.Sprintf("%s of %s", field, p.Key())
	if at := p.At(field); at != "" {
		text += " (" + at + ")"
	}
	return text
}
