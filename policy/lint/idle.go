package lint

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Use records when a rule was last used.
type Use struct {
	Counted time.Time // when counting began; zero if the rule is not counted
	Last    time.Time // zero if the rule was not used since Counted
	Node    string    // the node that was queried, if the data covers only one node of a cluster
	Part    string    // the permissions that the times are about, if that is not the whole rule
}

// unused reports permissions that have not been used recently, except those for rare events such as failovers. A Deny
// rule that matches nothing still protects.
func (l *linter) unused(r *rule) {
	if l.options.Used == nil || l.options.Now.IsZero() || r.owner.Shadow || r.Action == policy.ActionDeny {
		return
	}
	u := l.options.Used(r.owner, r.dir, r.position)
	last := u.Last
	usage := "was last used"
	if last.IsZero() {
		last = u.Counted
		usage = "was never used since"
	}
	idle := l.options.Now.Sub(last)
	if u.Counted.IsZero() || idle < l.options.Idle {
		return
	}
	if reasons.Of(r.owner).Standby(r.dir, r.Rule) {
		return
	}
	if u.Node != "" {
		l.add(r.owner, r.path(), checkIdle, "on node %s, the rule %s %s, %s ago", u.Node, usage, day(last), inDays(idle)).
			fix("other nodes may use it; check again without --node")
		return
	}
	if u.Part != "" {
		l.add(r.owner, r.path(), checkIdle, "the permission for %s %s %s, %s ago", u.Part, usage, day(last), inDays(idle)).
			fix("remove that part of the rule")
		return
	}
	l.add(r.owner, r.path(), checkIdle, "the rule %s %s, %s ago", usage, day(last), inDays(idle)).
		fix("remove it, or set expires if it covers rare traffic")
}
