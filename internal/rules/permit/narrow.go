package permit

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Narrow makes edits that a caller has written, for all pods that their policies select. They are checked like a [Rework].
func (w *Writer) Narrow(texts ...api.PolicyText) error {
	_, err := w.narrowing(func() (err error) {
		for i := 0; i < len(texts) && err == nil; i++ {
			w.draft, err = w.carrying(texts[i])
		}
		return err
	})
	return err
}

// narrowing runs an intent that removes or replaces rules, and returns its edits. A service may gain only what an added
// Allow rule states, and nothing by the loss of its isolation or of a Deny rule. Future pods and gone services may,
// because a user can choose to remove the policy of a whole namespace.
func (w *Writer) narrowing(intent func() error) (edits []Edit, err error) {
	start := w.draft
	err = intent()
	next := w.draft
	w.draft = start
	if err != nil {
		return nil, err
	}

	var pods []*effect.Party
	for i, v := range next.edits {
		if i < len(start.edits) && start.edits[i] == v {
			continue
		}
		e := Edit{Key: v.key, Before: start.find(v.key), After: v.policy}
		edits = append(edits, e)
		for _, p := range []*policy.Policy{e.Before, e.After} {
			if p != nil {
				pods = append(pods, w.universe.Selected(p)...)
			}
		}
	}

	for c := range w.changes(time.Time{}, next, pods) {
		if !c.Subject.IsService() || len(c.Gained) == 0 || (w.IsGone != nil && w.IsGone(c.Subject.Workload.Service)) {
			continue
		}
		if unstated := c.Gained.Without(w.stated(edits, c)); len(unstated) > 0 {
			return nil, fmt.Errorf("the edit would also open the %s of %s for %s (%s); give %[2]s a policy that denies that first",
				c.Direction, c.Subject, c.Peer, unstated)
		}
	}
	w.draft = next
	return edits, nil
}

// carrying returns the draft with the change between two versions of a policy.
func (d draft) carrying(e api.PolicyText) (draft, error) {
	key := policy.Key(e.PolicyName)
	text, err := policytext.Carry(e.Before, e.After, cmp.Or(d.find(key), &policy.Policy{}).Text)
	if err != nil {
		return d, err
	}

	p, err := policytext.Parse(text)
	switch {
	case err != nil:
		return d, err
	case p == nil:
		return d.withVersion(&version{key: key}), nil
	case p.Kind != key.Kind || p.Name != key.Name || p.Shadow:
		return d, fmt.Errorf("%s: %w", key, policytext.ErrNotFound)
	}
	p.Namespace = key.Namespace // a file may omit it
	return d.with(*p)
}

// stated returns the ports that the added Allow rules name for the ends of a change.
func (w *Writer) stated(edits []Edit, c effect.Change) (ports portset.Set) {
	for _, e := range edits {
		if e.After == nil || !effect.MaySelect(e.After, c.Subject) {
			continue
		}
		rules := slices.DeleteFunc(e.Added(c.Direction), func(r policy.Rule) bool { return r.Action != policy.ActionAllow })
		if set, err := onlyAllowing(*e.After, c.Direction, rules...); err == nil {
			ports = ports.Or(w.universe.Access(set, c.Subject, c.Direction).Allowed(c.Peer))
		}
	}
	return ports
}
