package change

import (
	"fmt"
	"maps"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Edit is a change of policies. Unlike a [Plan] it needs no state, only the policies that it may replace.
type Edit struct {
	At     time.Time // the time of the change; rules that expire by then have no effect
	Wanted map[state.PolicyRef]state.Policy
	Given  []policy.Policy // the policies in the files of the request
	Result api.ApplyResult

	existing map[state.PolicyRef]state.Policy
}

// newEdit returns an edit that changes nothing.
func newEdit(existing map[state.PolicyRef]state.Policy, at time.Time) Edit {
	e := Edit{
		At:       at,
		Wanted:   map[state.PolicyRef]state.Policy{},
		Result:   api.ApplyResult{Created: []string{}, Changed: []string{}, Unchanged: []string{}, Removed: []string{}},
		existing: existing,
	}
	maps.Copy(e.Wanted, existing)
	return e
}

// EditPolicies is like [Plan.Request] for a caller that has only the policies that the request depends on. It ignores the
// request's modes. It returns the policies in the request's files, and all policies after the request.
func EditPolicies(existing map[state.PolicyRef]state.Policy, r *api.ApplyRequest, o Options) (
	given []policy.Policy, wanted map[state.PolicyRef]state.Policy, err error) {
	e := newEdit(existing, time.Time{})
	err = e.editPolicies(r, &o)
	return e.Given, e.Wanted, err
}

// editPolicies sets Given and edits Wanted.
func (e *Edit) editPolicies(r *api.ApplyRequest, o *Options) (err error) {
	files, err := e.expandEdits(r, o)
	if err != nil {
		return err
	}
	if e.Given, err = parseFiles(files, r.Shadow); err != nil {
		return badRequest("%v", err)
	}
	switch r.Do {
	case api.DoApply:
		return e.apply(r, o)
	case api.DoDelete:
		return e.delete(r, o)
	case api.DoPromote:
		return e.promote(r, o)
	}
	return badRequest("do %q: want nothing, %s, %s, %s, %s, %s or %s",
		r.Do, api.DoDelete, api.DoPromote, api.DoRollback, api.DoUndo, api.DoMerge, api.DoLift)
}

func (e *Edit) warnf(format string, args ...any) {
	if len(e.Result.Warnings) < MaxWarnings {
		e.Result.Warnings = append(e.Result.Warnings, fmt.Sprintf(format, args...))
	}
}
