// Package permit is the one writer of rules. It turns an intent into edits of policies, and alone chooses their peers, the
// policy that receives a rule, and the names of new policies. It does no I/O.
//
// A [Writer] tries the most readable edit first, and computes its effect. If that differs from the intent, it tries a
// narrower one, and finally refuses with the rule that is in the way. An edit must have the intended effect now, after
// all rules that expire have done so, and after the shadows are promoted.
package permit

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Options describe the policies that a [Writer] starts from.
type Options struct {
	View *identity.View
	Set  *policy.Set // with shadows and expired rules
	Now  time.Time

	Editable func(*policy.Policy) bool     // nil means that all policies are
	Enforces func(*identity.Workload) bool // nil means that all workloads do
	IsGone   func(identity.Service) bool   // nil means that no service is

	// Live means that the edits go to the active policies. No files can collide there, so a service gets few policies.
	Live bool

	// ForFolder means that the edits go to files. A rework then fails if it takes rules from a policy that is not
	// editable. Otherwise it edits that policy, and the caller prints the patch for its owner.
	ForFolder bool
}

// Writer collects the edits for a series of intents, each of which sees those before it. An intent that fails leaves no
// edit. A Writer is not safe for concurrent use.
type Writer struct {
	Options
	draft

	universe  *effect.Universe
	selectors map[string]*identity.Selectors // by namespace
}

var directions = []policy.Direction{policy.Ingress, policy.Egress}

// New returns a Writer without edits.
func New(o Options) *Writer {
	return &Writer{
		Options:   o,
		draft:     newDraft(o.Set),
		universe:  effect.NewUniverse(o.View, o.Set),
		selectors: map[string]*identity.Selectors{},
	}
}

// Edit is one policy before and after all intents, with its text. nil means that it does not exist.
type Edit struct {
	Key           policy.Key
	Before, After *policy.Policy
}

// Edits returns the policies that changed, in the order of their first edit.
func (w *Writer) Edits() (out []Edit, err error) {
	for _, v := range w.edits {
		e := Edit{Key: v.key, Before: w.Set.Find(v.key), After: v.policy}
		if policytext.SameVersion(e.Before, e.After) {
			continue
		}
		if e.After != nil {
			after := *e.After
			if after.Text, err = policytext.Rewrite(after.Text, after); err != nil {
				return nil, err
			}
			e.After = &after
		}
		out = append(out, e)
	}
	return out, nil
}

// Added returns the rules that an edit adds in one direction.
func (e Edit) Added(d policy.Direction) []policy.Rule {
	var none policy.Policy
	return policytext.Minus(cmp.Or(e.After, &none).Rules(d), cmp.Or(e.Before, &none).Rules(d))
}

// Fork returns a Writer with the edits so far, whose further edits do not affect w. It is much cheaper than [New].
func (w *Writer) Fork() *Writer {
	fork := *w
	return &fork
}

// Result returns the policies after the edits.
func (w *Writer) Result() *policy.Set { return w.result() }

// Notes returns facts about the intents that their effect does not show.
func (w *Writer) Notes() []string { return w.notes }

// Commands returns the commands that the notes suggest.
func (w *Writer) Commands() []command.Command { return w.commands }

func (w *Writer) notef(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(w.notes, text) {
		w.notes = append(slices.Clip(w.notes), text)
		w.commands = slices.Concat(w.commands, command.Suggested(args...))
	}
}

// Pending returns the notes that say why an intent, although it is written, does not decide its call yet.
func (w *Writer) Pending() []string { return w.pending }

func (w *Writer) pendingf(format string, args ...any) {
	w.notef(format, args...)
	w.pending = append(slices.Clip(w.pending), fmt.Sprintf(format, args...))
}

// atomically runs an intent, and discards its edits if it fails.
func (w *Writer) atomically(intent func() error) error {
	saved := w.draft
	err := intent()
	if err == nil {
		err = w.checkLookupLimits(saved)
	}
	if err != nil {
		w.draft = saved
	}
	return err
}

// mayEdit reports whether a policy can take an edit. One that has a shadow cannot, because the promotion would drop it.
func (w *Writer) mayEdit(p *policy.Policy) bool {
	namespaced := p.Kind == policy.KindPolicy || p.Kind == policy.KindNetworkPolicy
	return w.Set.Find(p.Key()) == nil || (namespaced && w.shadowOf(p.Key()) == nil && w.owns(p))
}

// owns reports whether a policy is new, or is defined where the edits go.
func (w *Writer) owns(p *policy.Policy) bool {
	original := w.Set.Find(p.Key())
	return original == nil || w.Editable == nil || w.Editable(original)
}

// shadowOf returns the shadow of a policy, or nil.
func (w *Writer) shadowOf(key policy.Key) *policy.Policy {
	named := key
	named.Name += policy.ShadowSuffix
	return cmp.Or(w.Set.FindShadow(key), w.Set.FindShadow(named))
}

// put makes a version of a policy part of the draft, without a check.
func (w *Writer) put(p policy.Policy) (err error) {
	w.draft, err = w.with(p)
	return err
}
