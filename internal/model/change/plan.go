// Package change turns requests into changes of policies and modes. The daemon, the admission webhook and the kubectl
// plugin all use it, so a request means the same everywhere. It does no I/O of its own.
//
// [New] starts a [Plan] from a state, [Plan.Request] or one of the narrower methods edits it, and [Plan.Finish] computes
// the difference. Package impact previews a finished plan; storing it is up to the caller.
package change

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// MaxWarnings limits the warnings of one plan.
const MaxWarnings = 100

// Plan is a change of policies and modes. Its methods, or the caller, edit Wanted and Modes.
type Plan struct {
	Edit

	Before      *state.Policies
	ModesBefore *state.Modes
	Modes       *state.Modes
	Relabeled   []string       // namespaces whose mode label or annotations change
	NodeSees    state.NodeSees // for the cost of large AddressGroups; nil if unknown

	// Finish sets After, Diff and Exhausts, and completes Result.
	Exhausts error // why the plan needs more memory than a node may use; the caller decides whether to refuse it
	After    *state.Policies
	Diff     []state.PolicyChange

	base *state.State
}

// New returns a plan that changes nothing.
func New(s *state.State, at time.Time) Plan {
	return Plan{
		Edit:        newEdit(s.Policies.ByRef, at),
		Before:      s.Policies,
		ModesBefore: s.Modes,
		Modes:       s.Modes,
		base:        s,
	}
}

// Finish computes the difference. It fails if the policies are invalid together.
func (p *Plan) Finish() (err error) {
	if p.After, p.Diff, err = p.Before.With(p.Wanted, p.At); err != nil {
		return err
	}
	p.Modes = p.Modes.Under(p.After)
	if len(p.Diff) > 0 {
		p.Result.Warnings = append(p.Result.Warnings, p.After.NewGroupWarnings(p.Before)...)
	}
	if len(p.Diff) > 0 || p.Modes != p.ModesBefore {
		p.estimateCopies()
	}
	for _, x := range p.Diff {
		list := &p.Result.Changed
		if x.Before == nil {
			list = &p.Result.Created
		} else if x.After == nil {
			list = &p.Result.Removed
		}
		*list = append(*list, x.String())
	}
	p.Result.Modes = state.DescribeModes(p.ModesBefore, p.Modes, directory.Words{})
	p.Result.DisplayModes = nil
	if len(p.Result.Modes) > 0 && p.base.View != nil {
		if shown := state.DescribeModes(p.ModesBefore, p.Modes, directory.OfView(p.base.View).Words()); !slices.Equal(shown, p.Result.Modes) {
			p.Result.DisplayModes = shown
		}
	}
	return nil
}

// Base returns the state that the plan started from.
func (p *Plan) Base() *state.State { return p.base }

// Within reports whether a finished plan changes only the policies and modes of one namespace.
func (p *Plan) Within(namespace string) bool {
	policyOutside := func(x state.PolicyChange) bool { return x.Namespace != namespace }
	labelOutside := func(name string) bool { return name != namespace }
	modeOutside := func(c state.ModeChange) bool { return c.Service.Namespace != namespace }
	return !slices.ContainsFunc(p.Diff, policyOutside) &&
		!slices.ContainsFunc(p.Relabeled, labelOutside) &&
		!slices.ContainsFunc(state.DiffModes(p.ModesBefore, p.Modes), modeOutside)
}

// Token returns a hash of a finished plan and of the effects that its preview showed.
func (p *Plan) Token(effects []string) string {
	var policies [][3]string
	for _, x := range p.Diff {
		policies = append(policies, [3]string{x.String(), textOf(x.Before), textOf(x.After)})
	}
	content := []any{policies, state.DiffModes(p.ModesBefore, p.Modes), p.effectiveModeEdits(), effects}
	h := sha256.New()
	_ = json.NewEncoder(h).Encode(content) // strings and numbers always encode
	return hex.EncodeToString(h.Sum(nil)[:16])
}

func textOf(p *state.Policy) string {
	if p == nil {
		return ""
	}
	return p.Text
}

// CheckToken returns an error if a request has a token that is not that of the current preview.
func CheckToken(requested, current string) error {
	if requested == "" || requested == current {
		return nil
	}
	return api.Errorf(api.Conflict, "the preview is out of date because of another change or a new connection; "+
		"nothing was changed; preview it again")
}

func badRequest(format string, args ...any) error { return api.Errorf(api.BadRequest, format, args...) }
