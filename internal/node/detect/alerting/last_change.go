package alerting

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// oneChange is the period in which changes from the Kubernetes API count as one, because a chart applies policies
// one by one.
const oneChange = time.Minute

// undoObjects undoes a change in the Kubernetes API. It has no number, because the plugin numbers its own changes, and a
// [lastChange] can stand for several.
const undoObjects = ": kubectl bulkhead undo, with a number from kubectl bulkhead policy history"

const (
	// changeRemembered is how long the state before a change is kept. It covers a nightly job.
	changeRemembered = 25 * time.Hour
	// maxChanges limits the remembered changes, each of which keeps a set of policies in memory.
	maxChanges = 4
	// refusalKept is how long a refused undo is not tried again. A refusal can end without a change, as when a history is copied.
	refusalKept = time.Minute
)

// lastChange is a recent change of policies or modes, which alerts name as the cause of new denials.
type lastChange struct {
	policiesBefore *policy.Set
	modesBefore    *state.Modes
	began, ended   time.Time              // equal, unless several changes in the Kubernetes API count as one
	objects        string                 // the sort of objects that changed in the Kubernetes API; empty for a generation
	name           string                 // the same on all nodes
	undo           string                 // how to undo the change on this node, starting with a separator; empty if no command can
	number         uint64                 // that "bulkhead undo" takes on this node; 0 if undo has none
	alertIDs       func() map[string]bool // returns the IDs of all alerts; the first call's result is cached
	tried          *atomic.Pointer[triedUndo]
}

// triedUndo is the result of a dry run, which is too slow to repeat for each denied connection.
type triedUndo struct {
	generation uint64
	pending    bool // a change awaited confirmation
	at         time.Time
	works      bool
}

// RememberChange records a plan that has just become current.
func (am *Manager) RememberChange(p *desired.Plan) {
	if am.health.WhyUnready() != "" {
		return // loading the state at startup is not a change
	}
	now := am.now()
	older := am.recentChanges()
	c := lastChange{
		policiesBefore: p.Base().Permanent().Policies.Set.WithoutGroups(), // the end of a trial is not due to a change
		modesBefore:    p.ModesBefore,
		began:          now,
		alertIDs:       sync.OnceValue(am.alertIDs),
		tried:          new(atomic.Pointer[triedUndo]),
	}
	c.objects, c.name, c.undo = am.describeChange(p, now)
	if g := p.Change.Generation; g != nil && c.undo != "" {
		c.number = g.Number
	}
	if len(older) > 0 && c.continues(older[0]) {
		c = *older[0]
		older = older[1:]
	}
	c.ended = now
	list := append([]*lastChange{&c}, older[:min(len(older), maxChanges-1)]...)
	am.lastChanges.Store(&list)
}

// continues reports whether a change in the Kubernetes API counts as part of the previous one.
func (c *lastChange) continues(previous *lastChange) bool {
	return c.objects != "" && c.objects == previous.objects && c.began.Sub(previous.began) < oneChange
}

// describeChange returns the fields objects, name and undo of a [lastChange].
func (am *Manager) describeChange(p *desired.Plan, now time.Time) (objects, name, undo string) {
	at := now.Local().Format("Jan _2 15:04")
	g := p.Change.Generation
	node, written := p.Written()
	switch {
	case p.ModesBefore.Switch != nil && p.Modes.Switch == nil: // an undo would open every service
		if node != "" {
			at = written.Time().Local().Format("Jan _2 15:04")
		}
		return "", "the end of the emergency switch, " + at, ""
	case g == nil && len(p.Diff) == 0:
		return "labels", "a change of mode labels in the Kubernetes API, " + at, undoObjects
	case g == nil:
		return "policies", "a change of policies in the Kubernetes API, " + at, undoObjects
	case p.Cause == desired.CauseFiles: // an undo does not change files
		return "", fmt.Sprintf("change %d on %s, %s, by files of policyDir", g.Number, am.cfg.Node, at), ""
	case node != "": // a concurrent change has another number on other nodes
		undo = fmt.Sprintf(", on %s: %s", am.cfg.Node, command.Undo(g.Number))
		return "", replicatedName(node, written), undo
	}
	undo = ": " + command.Undo(g.Number).String()
	return "", fmt.Sprintf("change %d on %s, %s", g.Number, am.cfg.Node, at), undo
}

// replicatedName names a change that all nodes apply. It has the whole timestamp, because each node finds its own number for
// the change by this name, and a script can make several changes in one second.
func replicatedName(node string, written gossip.Timestamp) string {
	const counterMask = 1<<16 - 1 // counts the writes of one millisecond
	at := written.Time().Add(time.Duration(written & counterMask))
	return fmt.Sprintf("a change made on %s, %s", node, at.Local().Format("Jan _2 15:04:05.999999999"))
}

// advisable returns a change as alerts may name it now, which is without its undo if that command would refuse.
func (am *Manager) advisable(c *lastChange) *lastChange {
	if c.number == 0 {
		return c
	}
	t := c.tried.Load()
	current, pending := am.desired.Snapshot().Generation, am.desired.PendingRow() != nil
	if t == nil || t.generation != current || t.pending != pending || !t.works && am.now().Sub(t.at) >= refusalKept {
		t = &triedUndo{generation: current, pending: pending, at: am.now(), works: am.desired.TryUndo(c.number) == nil}
		c.tried.Store(t)
	}
	if !t.works {
		return &lastChange{name: c.name}
	}
	return c
}

// until returns the text of [alert.Edge.Until].
func (c *lastChange) until() string {
	if c.undo == "" {
		return c.name
	}
	return c.name + alert.ToUndo + c.undo + ")"
}

// adviseUndo adds the command that undoes the change to an alert whose connections it still denies. Only a quarantine is a
// wider remedy. For a change of Kubernetes objects, the command lists the numbers instead.
func (c *lastChange) adviseUndo(a *alert.Alert) {
	isCut := func(e alert.Edge) bool { return e.Until != "" && e.Passed.IsZero() && e.BeganBy() == c.name }
	if c.number == 0 && c.undo != undoObjects || !slices.ContainsFunc(a.Details.Edges, isCut) {
		return
	}

	list := a.Details.Advice
	at := slices.IndexFunc(list, func(x advice.Advice) bool { return x.Purpose == advice.Quarantine })
	if at < 0 {
		at = len(list)
	}
	undo := advice.Advice{Command: command.Undo(c.number).String(), Purpose: advice.Undo, Change: c.number}
	if c.undo == undoObjects {
		undo = advice.Inspecting("kubectl bulkhead policy history")
	}
	a.Details.Advice = slices.Concat(list[:at], []advice.Advice{undo}, list[at:])
}

// recentChanges returns the remembered changes, newest first.
func (am *Manager) recentChanges() []*lastChange {
	if list := am.lastChanges.Load(); list != nil {
		return *list
	}
	return nil
}

// forgetChanges frees the policies from before old changes.
func (am *Manager) forgetChanges() {
	list := am.lastChanges.Load()
	if list == nil {
		return
	}
	expired := func(c *lastChange) bool { return am.now().Sub(c.ended) > changeRemembered }
	if i := slices.IndexFunc(*list, expired); i >= 0 {
		recent := slices.Clone((*list)[:i])
		am.lastChanges.CompareAndSwap(list, &recent)
	}
}

// causeOf returns the recent change that began to deny an edge that was seen working before, or nil.
func (am *Manager) causeOf(c *alert.Case, conn policy.Connection) *lastChange {
	changes := am.recentChanges()
	outcome := desired.Outcome(c.Decision, c.ClientMode, c.ServerMode)
	if outcome == policy.Allow || c.Worked.IsZero() {
		return nil
	}
	// No undo would let the call pass while a quarantine blocks it, even if policy denies it too. The counters may also
	// report such a call after the quarantine has ended.
	if c.ClientQuarantined || c.ServerQuarantined || c.Record.Event == flow.Denied && outcome != policy.Deny {
		return nil
	}
	if len(changes) == 0 || changes[0].blocked(c.Decision) {
		return nil
	}
	current := am.desired.Snapshot().WithoutQuarantines()
	if current.Outcome(conn) != outcome { // a quarantine denies it
		return nil
	}
	for _, change := range changes {
		if c.Worked.After(change.ended) {
			continue // the edge still worked after this change
		}
		before := *current.WithSet(change.policiesBefore)
		before.Modes = change.modesBefore
		if before.Outcome(conn) > outcome { // a greater verdict is more permissive
			return change
		}
	}
	return nil
}

// blocked reports whether a policy created by the command "alerts block" denies a connection. The alert must then not
// suggest an undo, which would readmit an attacker. Users may also name their own policies "block-...", so the rest of
// the name must be the ID of an alert.
func (c *lastChange) blocked(d policy.Decision) bool {
	return slices.ContainsFunc([]policy.SideDecision{d.Egress, d.Ingress}, func(side policy.SideDecision) bool {
		id, prefixed := strings.CutPrefix(side.By.Name, BlockPrefix)
		deniedByRule := side.Verdict != policy.Allow && side.Rule != ""
		return deniedByRule && prefixed && c.alertIDs()[id]
	})
}

// alertIDs returns the IDs that [Manager.Select] accepts.
func (am *Manager) alertIDs() map[string]bool {
	ids := map[string]bool{}
	for _, a := range am.alerts.List.List() {
		ids[a.ID] = true
		ids[a.Details.ClientID] = true
	}
	return ids
}
