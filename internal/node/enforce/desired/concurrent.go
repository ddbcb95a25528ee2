package desired

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// If two nodes write one policy without having seen each other's write, the later write wins everywhere. The node that
// lost then carries its change onto the winner, and writes the result as a new version. Only that node merges, so all
// nodes end with one text, including those of earlier releases. If the changes conflict, it raises an alert.
// Shadows are merged in the same way. Modes cannot be merged (concurrent_modes.go).

// causeConcurrent is the cause of a generation that merges two concurrent writes.
const causeConcurrent = "merge of concurrent changes"

// lineageLife is how long a write stays unsettled. It equals the life of a deletion in gossip.
const lineageLife = 30 * 24 * time.Hour

// lostWrite is a write of this node that the current record of its key does not include.
type lostWrite struct {
	ref          state.PolicyRef // zero unless it is a policy or a shadow
	winner       gossip.Record
	own, winning lineage
	merged       string // the text with both changes; see [State.merge]
}

// lostWrites returns the lost writes of the keys that records concern, and the keys whose writes are included.
func (st *State) lostWrites(records []gossip.Record) (out []lostWrite, included []gossip.ID) {
	keys := st.hooks.Replicator.ReplicatedKeys()
	seen := map[gossip.ID]bool{}
	for _, rec := range records {
		id := subjectOf(rec) // a lineage may arrive after its value
		if keys == nil || seen[id] {
			continue
		}
		seen[id] = true
		own, unsettled := lineageBy(keys, st.cfg.Node, id)
		if !unsettled {
			continue
		}

		written := own.Recent[0].Time
		winner, exists := keys.Look(id.Class, id.Key)
		winning, known := lineageOf(keys, winner)
		w := lostWrite{winner: winner, own: own, winning: winning}
		if id.Class == ClassPolicy {
			w.ref, _ = store.ParsePolicyRef(id.Key) // this node has written it
		}
		switch {
		case !exists || st.now().Sub(written.Time()) > lineageLife:
			included = append(included, id)
		case winner.Node == st.cfg.Node: // its own write wins
		case !known && endsUnseenSwitch(winner, written):
			out = append(out, w)
		case !known: // it cannot be decided yet
		case winning.lacks(st.cfg.Node, written) && !slices.Contains(st.KeptKeys(), id):
			out = append(out, w)
		default:
			included = append(included, id)
		}
	}
	return out, included
}

// settle deletes this node's lineages of some keys. After an error, the next record of a key repeats the check.
func (st *State) settle(ids []gossip.ID) {
	keys := st.hooks.Replicator.ReplicatedKeys()
	var deletions []gossip.Record
	for _, id := range ids {
		if rec, err := keys.Draft(ClassLineage, lineageKey(st.cfg.Node, id), nil); err == nil {
			deletions = append(deletions, rec)
		}
	}
	if len(deletions) > 0 {
		_ = keys.Put(deletions...)
	}
}

// mergeLost merges the lost writes of the keys that some applied records concern, as one change, or reports them.
func (st *State) mergeLost(ctx context.Context, records []gossip.Record) {
	lost, settled := st.lostWrites(records)
	var merged []lostWrite
	for _, w := range lost {
		switch {
		case !st.agrees(w.winner):
			continue // the winner is not active here yet
		case w.winner.Class != ClassPolicy:
			st.reportLostMode(w)
		default:
			differs, err := st.merge(&w)
			if differs {
				merged = append(merged, w)
				continue // the merge is a new write
			}
			if err != nil {
				st.alertLost(w, err.Error(), st.remedyFor(w))
			}
		}
		settled = append(settled, w.winner.ID())
	}

	if err := st.writeMerged(ctx, merged); err != nil {
		for _, w := range merged {
			st.alertLost(w, err.Error(), st.remedyFor(w))
			settled = append(settled, w.winner.ID())
		}
	}
	st.settle(settled)
}

// merge sets w.merged to the active winner with the lost change. It returns false and no error if the winner has that
// change already.
func (st *State) merge(w *lostWrite) (differs bool, err error) {
	winner := st.Snapshot().Policies.ByRef[w.ref]
	if winner.From != "" && !isFromAPI(&winner) {
		return false, nil // another source has replaced both
	}
	versions, err := st.versionsOf(*w)
	if err != nil {
		return false, err
	}
	w.merged, err = policytext.Carry(versions[len(versions)-1], versions[0], winner.Text)
	if err == nil {
		err = st.checkMerge(w.ref, w.merged, winner.Text, versions)
	}
	switch {
	case err != nil || state.SameText(w.merged, winner.Text):
		return false, err
	case st.Signing.Verifies():
		return false, errors.New("the merged policy would have no signature")
	case st.pending.Get() != nil:
		return false, errors.New("a change awaits confirmation")
	}
	return true, nil
}

// writeMerged commits and applies the merged texts of lost writes.
func (st *State) writeMerged(ctx context.Context, list []lostWrite) error {
	if len(list) == 0 {
		return nil
	}
	p := st.newPlan(causeConcurrent)
	p.merges = map[gossip.ID][]lineage{}
	var winners []string
	for _, w := range list {
		if err := p.put(w.ref, w.merged); err != nil {
			return err
		}
		p.merges[w.winner.ID()] = []lineage{w.own, w.winning}
		winners = append(winners, w.winner.Node)
	}
	slices.Sort(winners)
	p.Message = "with the change from " + strings.Join(slices.Compact(winners), ", ")

	if err := p.finish(); err != nil {
		return err
	}
	_, err := st.commitAndApply(ctx, p)
	return err
}

// checkMerge verifies a merged text by its effect, because rules that differ as text can still name the same call. It
// must keep what the winner has changed, and what this node has changed since any of its versions.
func (st *State) checkMerge(ref state.PolicyRef, merged, winner string, versions []string) error {
	sets, err := st.setsWith(ref, append([]string{merged, winner}, versions...)...)
	if err != nil {
		return err
	}
	view := st.index.View()
	result, other, own, earlier := sets[0], sets[1], sets[2], sets[3:]
	dropsOwn := func(from *policy.Set) bool { return !impact.Keeps(view, from, own, result) }
	if !impact.Keeps(view, sets[len(sets)-1], other, result) || slices.ContainsFunc(earlier, dropsOwn) {
		return errors.New("they decide the same call differently")
	}
	return nil
}

// versionsOf returns the texts of a lost write and of its predecessors, back to the newest one that the winner includes.
// It skips those that were never active on this node.
func (st *State) versionsOf(w lostWrite) (texts []string, err error) {
	for i, v := range w.own.Recent {
		text, known := st.textOf(w.ref, v.Text)
		if !known && i == 0 {
			break
		}
		if !known {
			continue
		}
		texts = append(texts, text)
		if i > 0 && slices.ContainsFunc(w.winning.Recent, v.is) {
			return texts, nil
		}
	}
	return nil, errors.New("their common version is not in the history")
}

// textOf returns a version of a policy that is or was active on this node.
func (st *State) textOf(ref state.PolicyRef, hash store.Hash) (text string, known bool) {
	for _, text := range []string{"", st.Snapshot().Policies.ByRef[ref].Text} {
		if store.HashOf(text) == hash {
			return text, true
		}
	}
	texts, err := st.store.Texts([]store.Hash{hash})
	return texts[hash], err == nil
}

// put sets the text of a policy of the API, or deletes the policy if the text is empty.
func (p *Plan) put(ref state.PolicyRef, text string) error {
	if text == "" {
		delete(p.Wanted, ref)
		return nil
	}
	parsed, err := state.ParseStored(ref, ref.StoreKey(), text)
	p.Wanted[ref] = Policy{Policy: parsed, From: store.SourceAPI, Applied: p.At}
	return err
}

// setsWith returns the active rules with each of some versions of one policy. A shadow counts as promoted.
func (st *State) setsWith(ref state.PolicyRef, texts ...string) (out []*policy.Set, err error) {
	for _, text := range texts {
		p := st.newPlan("")
		if err := p.put(ref, text); err != nil {
			return nil, err
		}
		if err := p.Finish(); err != nil {
			return nil, err
		}
		set := p.After.Set
		if ref.Shadow {
			set = p.After.Promoted(ref)
		}
		out = append(out, set)
	}
	return out, nil
}

// alertLost reports a write that could not be merged.
func (st *State) alertLost(w lostWrite, cause string, r remedy) {
	now := st.now()
	st.alerts.Send(alert.Alert{
		Kind:     alert.Cluster,
		Severity: alert.High,
		Time:     now,
		First:    now,
		Last:     now,
		Count:    1,
		Node:     st.cfg.Node,
		Client:   alert.Party{Service: "node"},
		Verdict:  policy.Alert,
		Reason: fmt.Sprintf("the change of %s on %s is lost, because %s changed it concurrently: %s",
			describeKey(w.winner.ID()), st.cfg.Node, w.winner.Node, cause),
		Advice:  r.String(),
		Details: &alert.Details{Advice: r.commands},
	})
}

// remedy has the commands that repair a lost write, to be run in order.
type remedy struct {
	label    string
	commands []advice.Advice
}

func (r remedy) String() string {
	var lines []string
	for _, c := range r.commands {
		lines = append(lines, c.Command)
	}
	return r.label + ": " + strings.Join(lines, " && ")
}

// canDeny reports whether "deny" would work for a call under the active policies.
func (st *State) canDeny(c command.Call) bool {
	call := api.Call{Connection: api.Connection{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}}
	if c.EndPort > c.Port {
		call.EndPort = c.EndPort
	}
	source := patch.Source{State: st.Snapshot().At(st.index.View()), Now: st.now()}
	b, err := patch.New(source, &api.PatchRequest{Deny: true, Calls: []api.Call{call}})
	return err == nil && len(b.Patch.Obstacles) == 0
}

// remedyFor returns the commands that repeat a lost write. If it is a shadow or more than a few calls, they restore its
// text instead.
func (st *State) remedyFor(w lostWrite) remedy {
	if versions, err := st.versionsOf(w); err == nil && !w.ref.Shadow {
		if sets, err := st.setsWith(w.ref, versions[len(versions)-1], versions[0]); err == nil {
			if commands := impact.Commands(st.index.View(), sets[0], sets[1], st.canDeny); len(commands) > 0 {
				return remedy{"to repeat it", commands}
			}
		}
	}

	replaces := func(c policyhistory.PolicyChange) bool { return c.Slot == w.winner.Key }
	g, _ := st.policyHistory().Latest(func(g *policyhistory.Generation) bool { return slices.ContainsFunc(g.Changes, replaces) })
	if g == nil || g.Cause != CauseCluster || st.TryUndo(g.Number) != nil {
		return remedy{"apply it again; see", []advice.Advice{advice.Inspecting("bulkhead policy history")}}
	}
	undo := advice.Advice{Command: command.Undo(g.Number).String(), Purpose: advice.Undo, Change: g.Number}
	return remedy{"to restore it instead of the other change, run on " + st.cfg.Node, []advice.Advice{undo}}
}
