package policyhistory

import (
	"errors"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// CauseCluster is the cause of a generation that another node wrote.
const CauseCluster = "cluster"

// ErrNothingToUndo means that the policy history has no change of a user that is still in effect.
var ErrNothingToUndo = api.Errorf(api.NotFound, "there is no change left to undo; see: bulkhead policy history")

// Unknown returns the error for a number that the policy history lacks.
func Unknown(n uint64) error {
	return api.Errorf(api.NotFound, "change %s is not known, or not kept any more; see: bulkhead policy history", command.ChangeName(n))
}

// Target is a change that is to be undone.
type Target struct {
	Generation
	// Try plans the undo of a later change, for a Target without Try. If it is nil, messages advise no undo.
	Try func(n uint64) error
	// Namespace is the one to which Try is limited, if any. The advised command needs the same limit.
	Namespace string

	later []Generation // newest first
	log   Log

	supposed map[Hash]string // the texts of the changes from [Target.Moved]
}

// Target returns change n. If n is 0, it returns the latest change that a user requested and that is neither an undo
// nor undone, so that repeated undos walk back through the policy history.
func (l Log) Target(n uint64) (*Target, error) {
	return l.target(n, func(*Generation) bool { return true })
}

func (l Log) target(n uint64, wanted func(*Generation) bool) (*Target, error) {
	t := &Target{log: l}
	undoneBy := map[uint64]uint64{}
	g, err := l.Latest(func(g *Generation) bool {
		inEffect := undoneBy[g.Number] == 0 && g.State != StateRolledBack
		byUser := g.Requested || turnsSwitchOn(*g) || legacyRequested(g) || g.Cause == CauseCluster
		if g.Number == n || (n == 0 && inEffect && byUser && g.Undoes == 0 && wanted(g)) {
			return true
		}
		if inEffect && g.Undoes != 0 {
			undoneBy[g.Undoes] = g.Number
		}
		t.later = append(t.later, *g)
		return false
	})

	switch {
	case err != nil:
		return nil, err
	case g == nil && n == 0:
		return nil, ErrNothingToUndo
	case g == nil:
		return nil, Unknown(n)
	case undoneBy[n] != 0:
		return nil, api.Errorf(api.Conflict, "change %s is undone already, by change %s; nothing was changed",
			command.ChangeName(n), command.ChangeName(undoneBy[n]))
	case n == 0 && g.Cause == CauseCluster:
		// Only the node that wrote it knows whether it was automatic, or itself an undo.
		return nil, api.Errorf(api.Conflict, "the latest change (%s) was made on %s; nothing was changed; "+
			"run this command there, or repeat it here with the number %s", changedNames(g), quote.Text(g.Who), command.ChangeName(g.Number))
	}
	t.Generation = *g
	return t, nil
}

// Row describes the change for the API.
func (t *Target) Row() api.Generation { return row(&t.Generation) }

// conflict returns the error for a policy or mode that a later change prevents from being reverted. by is nil if that
// change is not in the policy history.
func (t *Target) conflict(subject string, by *Generation) error {
	if by == nil {
		return api.Errorf(api.Conflict, "change %s conflicts with a later edit of %s by another tool; nothing was changed; "+
			"see: bulkhead policy history", command.ChangeName(t.Number), subject)
	}
	remedy, next := t.toRevert(by.Number, "to revert that one first")
	refusal := api.Errorf(api.Conflict, "change %s conflicts with the later change %s (%s by %s) in %s; nothing was changed; %s: %s",
		command.ChangeName(t.Number), command.ChangeName(by.Number), by.Cause, quote.Text(by.Who), subject, remedy, next)
	return &conflictError{refusal, by.Number}
}

// conflictError refuses an undo because of a later change.
type conflictError struct {
	refusal *api.Error
	later   uint64
}

func (e *conflictError) Error() string { return e.refusal.Error() }
func (e *conflictError) Unwrap() error { return e.refusal }

// maxTries limits the chain of conflicts that one message follows, because each try may read from the Kubernetes API.
const maxTries = 10

// toRevert returns the first command that works toward reverting a later change, and the words that introduce it. label
// introduces the undo of that change itself.
func (t *Target) toRevert(n uint64, label string) (string, advice.Advice) {
	for i := 0; i < maxTries && t.Try != nil; i++ {
		err := t.Try(n)
		if err == nil {
			return label, advice.Advice{Command: command.Undo(n).In(t.Namespace).String(), Purpose: advice.Undo, Change: n}
		}
		var conflict *conflictError
		if !errors.As(err, &conflict) {
			break
		}
		n, label = conflict.later, "further changes prevent its undo, so revert the latest of them first"
	}
	return "see", advice.Inspecting("bulkhead policy history")
}
