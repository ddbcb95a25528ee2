package impact

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxChanges limits the entries of an effect.
const maxChanges = 2000

// Permissions returns the effect of a finished plan, or nil if it changes no active policy.
func Permissions(p *change.Plan, view *identity.View) *api.Effect {
	if !slices.ContainsFunc(p.Diff, func(x state.PolicyChange) bool { return !x.Shadow }) {
		return nil
	}
	out := Between(view, p.Before.Full, p.After.Full, p.Modes, p.At)
	return &out
}

// Between returns the effect of replacing one set of policies by another. Both include their expired rules. modes are those
// after the change, or nil if they are unknown.
func Between(view *identity.View, before, after *policy.Set, modes *state.Modes, now time.Time) api.Effect {
	out := api.Effect{Changes: []api.PermissionChange{}}
	u := effect.NewUniverse(view, before, after)
	times := timesOf(before, after, now)
	var versions [][2]*policy.Set
	for _, at := range times {
		versions = append(versions, [2]*policy.Set{before.At(at), after.At(at)})
	}

	others := otherEnds{u, after.At(now), modes, now, map[end]*effect.Access{}}
	done := map[*effect.Party]bool{}
	for _, subject := range u.Affected(before, after) {
		if done[subject] {
			continue
		}

		// The variants of a service are listed together, so that equal changes appear once.
		var changes []timedChange
		for _, variant := range variantsOf(u, subject) {
			done[variant] = true
			for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
				changes = append(changes, changesOverTime(u, variant, d, versions)...)
			}
		}

		rows := rowsOf(u, changes)
		others.mark(rows, changes)
		why := whyNotBlocked(u, subject, modes)
		for _, row := range slices.Concat(rows, lookupRows(u, subject, versions)) {
			if row.Loses != "" {
				row.NotBlocked = why
			}
			out.Changes = append(out.Changes, row)
		}
		if len(out.Changes) > maxChanges {
			return api.Effect{Changes: out.Changes[:maxChanges], Truncated: true}
		}
	}
	return out
}

// whyNotBlocked says why the policies of a subject block no call, or returns "".
func whyNotBlocked(u *effect.Universe, subject *effect.Party, modes *state.Modes) string {
	if namespace := subject.Workload.Namespace; subject != u.Stranger && u.Words.LacksNamespace(namespace) {
		return "this blocks nothing, because no container is ever in the namespace " + namespace
	}
	if modes == nil {
		return ""
	}
	for _, variant := range variantsOf(u, subject) {
		if mode := modes.ModeOf(identity.Peer{Kind: identity.Pod, Workload: variant.Workload}); mode != policy.Enforce {
			return "mode " + mode.String() + " lets them pass"
		}
	}
	return ""
}

// timesOf returns the times at which to compare two sets: first after all rules have expired, then now, and then just
// before each new rule expires.
func timesOf(before, after *policy.Set, now time.Time) []time.Time {
	const maxTimes = 8
	out := []time.Time{effect.Forever}
	_, expired := before.NextExpiry(now)
	at, expires := after.NextExpiry(now)
	if expired || expires {
		out = append(out, now)
	}

	for ; expires && len(out) < maxTimes; at, expires = after.NextExpiry(at) {
		last := at.Add(-time.Nanosecond)
		if known, _ := before.NextExpiry(last); !known.Equal(at) {
			out = append(out, last)
		}
	}
	return out
}

type timedChange struct {
	effect.Change
	temporary bool
}

// changesOverTime returns the permanent changes at one end, and what the other versions add to them.
func changesOverTime(u *effect.Universe, subject *effect.Party, d policy.Direction, versions [][2]*policy.Set) (out []timedChange) {
	for i, sets := range versions {
		earlier := map[string][]effect.Change{}
		for _, c := range out {
			earlier[c.Peer.String()] = append(earlier[c.Peer.String()], c.Change)
		}

		for _, c := range u.ChangesAt(subject, d, sets[0], sets[1]) {
			c.Except = append(c.Except, u.DeniedBlocks(c, sets[1])...)
			for _, known := range earlier[c.Peer.String()] {
				if fmt.Sprint(known.Except) != fmt.Sprint(c.Except) {
					continue
				}
				c.Gained = c.Gained.Without(known.Gained)
				c.Lost = c.Lost.Without(known.Lost)
			}
			if len(c.Gained)+len(c.Lost) > 0 {
				out = append(out, timedChange{c, i > 0})
			}
		}
	}
	return out
}

func variantsOf(u *effect.Universe, p *effect.Party) []*effect.Party {
	if p.IsService() {
		return u.Of(p.Workload.Service)
	}
	return []*effect.Party{p}
}

// rowsOf converts the changes of one service. It names a variant only where the others change differently.
func rowsOf(u *effect.Universe, changes []timedChange) (out []api.PermissionChange) {
	rows := make([]api.PermissionChange, len(changes))
	alike := map[string]int{}
	nodes := map[string][]*effect.Party{} // the other nodes that change in the same way
	for i, c := range changes {
		rows[i] = rowOf(u, c)
		alike[fmt.Sprint(rows[i])]++
		if c.Peer.Kind == effect.OtherNodes {
			key := fmt.Sprint(c.Subject, rows[i])
			nodes[key] = append(nodes[key], c.Peer)
		}
	}

	listed := map[string]bool{}
	for i, c := range changes {
		row := rows[i]
		if alike[fmt.Sprint(row)] < u.Variants(c.Subject)*u.Variants(c.Peer) {
			if c.Peer.Kind == effect.OtherNodes {
				c.Peer = effect.Together(nodes[fmt.Sprint(c.Subject, row)])[0]
			}
			row.Peer = c.Peer.String()
			row.Display.Peer = apirow.IfOther(c.Peer.Display(u.Words), row.Peer)
			if c.Subject.IsService() {
				row.Service = c.Subject.String()
				row.Display.Service = apirow.IfOther(c.Subject.Display(u.Words), row.Service)
			}
			if c.Subject.IsService() && c.Subject.Variant != "" {
				row.Subject = c.Subject.Name
			}
		}
		if key := fmt.Sprint(row); !listed[key] {
			listed[key] = true
			out = append(out, row)
		}
	}
	return out
}

func rowOf(u *effect.Universe, c timedChange) api.PermissionChange {
	c.Except = effect.Together(c.Except)
	row := api.PermissionChange{Service: c.Subject.Name, Direction: c.Direction.String(), Peer: c.Peer.Name, Temporary: c.temporary}
	row.OtherNodes = c.Peer.Kind == effect.OtherNodes
	row.Display.Peer = apirow.IfOther(c.Peer.DisplayName(u.Words), row.Peer)
	row.Display.Except = effect.DisplayAll(u.Words, c.Except)
	if i := slices.Index(row.Display.Except, row.Display.Peer); i >= 0 && c.Peer == u.Stranger { // on a host, both are "every container"
		row.Display.Except[i] = "those in " + strconv.Quote(c.Except[i].Workload.Namespace)
	}
	switch {
	case c.Subject == u.Stranger:
		row.Service = "pods of future namespaces"
	case c.Subject.Kind == effect.Future:
		row.Service = "future pods of " + c.Subject.Workload.Namespace
		if c.Subject.Workload.Namespace == policy.DefaultNamespace {
			row.Display.Service = u.Words.Choose("", "future containers")
		}
	default:
		row.Display.Service = apirow.IfOther(c.Subject.DisplayName(u.Words), row.Service)
	}

	for _, p := range c.Except {
		row.Except = append(row.Except, p.String())
	}
	if len(c.Gained) > 0 {
		row.Gains = c.Gained.String()
	}
	if len(c.Lost) > 0 {
		row.Loses = c.Lost.String()
	}
	return row
}
