package lint

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// reportShadowed reports a rule that earlier rules shadow.
func (o *ordering) reportShadowed(r *rule, by []*rule) {
	first := by[0]
	if !slices.ContainsFunc(by, func(b *rule) bool { return b.Action != r.Action }) {
		o.redundant(r, by)
		return
	}
	equal := first.tier() == r.tier() && first.priority() == r.priority() && first.coveredBy(r)
	if equal && len(by) == 1 && first.tier() == policy.NamespaceTier {
		o.add(r.owner, r.path(), checkContradiction, "it allows exactly what %s denies at the same priority; the denial wins", first).
			fix("remove one of them, or give one policy a lower priority number")
		return
	}
	f := o.add(r.owner, r.path(), checkShadowed, "it never takes effect: everything that it %s is %s earlier by %s",
		verbs[r.Action], participles[first.Action], names(by))
	if r.tier() == first.tier() {
		f.fix("remove it, or raise its precedence")
	} else {
		f.fix("remove it, or have the %s tier pass it on", first.tier())
	}
}

// The words for actions in messages.
var (
	verbs       = map[policy.Action]string{policy.ActionAllow: "allows", policy.ActionDeny: "denies", policy.ActionPass: "passes on"}
	participles = map[policy.Action]string{policy.ActionAllow: "allowed", policy.ActionDeny: "denied", policy.ActionPass: "passed on"}
)

// names formats the first few rules or ports for a message, such as "TCP/80, UDP/53".
func names[T fmt.Stringer](list []T) string {
	out := make([]string, len(list))
	for i, x := range list {
		out[i] = x.String()
	}
	return firstFew(out)
}

func (o *ordering) redundant(r *rule, by []*rule) {
	f := o.add(r.owner, r.path(), checkRedundant, "everything that it %s is %s already by %s",
		verbs[r.Action], participles[r.Action], names(by))
	f.fix("remove it, unless the others may be removed first")
	if slices.ContainsFunc(by, func(b *rule) bool { return b.owner != r.owner }) {
		f.as(Note)
	}
}
