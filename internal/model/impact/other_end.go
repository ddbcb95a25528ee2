package impact

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxExamined limits the services with policies that are examined for one wide peer, because the cost would grow with their square.
const maxExamined = 200

// MayBeDenied describes a gain whose other ends were not all examined.
const MayBeDenied = "the policies at the other end may still deny some of them"

// otherEnds finds the gains that the other end of their calls does not allow.
type otherEnds struct {
	u      *effect.Universe
	set    *policy.Set  // after the change
	modes  *state.Modes // after the change; nil if they are unknown
	now    time.Time
	access map[end]*effect.Access
}

type end struct {
	pod       *effect.Party
	direction policy.Direction
}

var opposite = map[policy.Direction]policy.Direction{policy.Egress: policy.Ingress, policy.Ingress: policy.Egress}

// answers is what the other ends of one gain do with its calls.
type answers struct {
	denier     *effect.Party // denies some call; one that also blocks it is preferred
	blocks     bool          // denier does
	hasOthers  bool          // the gain also has calls that denier does not deny
	unexamined bool
}

// mark sets DeniedByPeer in the rows of one subject.
func (o *otherEnds) mark(rows []api.PermissionChange, changes []timedChange) {
	type gain struct{ subject, direction, peer, ports string }
	byGain := map[gain]answers{}
	for _, c := range changes {
		if len(c.Gained) == 0 {
			continue
		}

		// A row names either the two services or their variants.
		row := rowOf(o.u, c)
		names := [][2]string{{row.Service, row.Peer}, {row.Service, c.Peer.String()}}
		if c.Subject.IsService() {
			names[1][0] = c.Subject.String()
		}
		for _, ends := range slices.Compact(names) {
			key := gain{ends[0], row.Direction, ends[1], row.Gains}
			byGain[key] = o.examine(c.Change, byGain[key])
		}
	}

	for i, r := range rows {
		rows[i].DeniedByPeer = o.describe(byGain[gain{r.Service, r.Direction, r.Peer, r.Gains}])
	}
}

// examine adds the answers to the gain of a change to earlier ones.
func (o *otherEnds) examine(c effect.Change, a answers) answers {
	members, examined := 0, 0
	for pod := range o.u.PodsOf(c, o.now) {
		if a.blocks && a.hasOthers {
			break
		}
		members++
		access := o.accessOf(end{pod, opposite[c.Direction]})
		a.hasOthers = a.hasOthers || members > 1 || access == nil
		if access == nil {
			continue
		}
		if examined++; examined > maxExamined {
			a.unexamined = true
			break
		}

		families := access.ByFamily(c.Subject)
		if len(families) == 0 { // the two ends cannot call each other
			continue
		}
		allowed := effect.AllowedBy(slices.Concat(families...))
		denied := c.Gained.Without(allowed)
		if len(pod.Addrs) == 1 && pod.Addrs[0].Is4() { // no packet to or from it has the ICMP of the other family
			denied = denied.Without(portset.ICMP6)
		} else if len(pod.Addrs) == 1 {
			denied = denied.Without(portset.ICMP4)
		}
		a.hasOthers = a.hasOthers || len(c.Gained.And(allowed)) > 0
		if len(denied) > 0 && !a.blocks {
			a.denier, a.blocks = pod, whyNotBlocked(o.u, pod, o.modes) == ""
		}
	}
	return a
}

// accessOf returns nil for an end to which no policy applies.
func (o *otherEnds) accessOf(e end) *effect.Access {
	access, isKnown := o.access[e]
	if isKnown {
		return access
	}
	if len(o.set.About(e.pod.Workload, e.direction)) > 0 {
		access = o.u.Access(o.set, e.pod, e.direction)
	}
	o.access[e] = access
	return access
}

func (o *otherEnds) describe(a answers) string {
	switch {
	case a.unexamined && !a.blocks:
		return MayBeDenied
	case a.denier == nil:
		return ""
	}

	calls := "them"
	if a.hasOthers {
		calls = "some of them"
	}
	text := "the policies of " + a.denier.DisplayName(o.u.Words) + " still deny " + calls
	if !a.blocks {
		text += ", but " + whyNotBlocked(o.u, a.denier, o.modes)
	}
	return text
}
