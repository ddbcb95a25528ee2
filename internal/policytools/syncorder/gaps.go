package syncorder

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A Gap is a time between two writes of a commit in which the pods of a policy allow something that they deny before and
// after the commit, or the reverse.
type Gap struct {
	Policy  string   `json:"policy"` // its write begins the gap
	Until   string   `json:"until"`  // the policy whose write ends it
	Tools   []string `json:"tools"`
	Opens   bool     `json:"opens,omitempty"`
	Cuts    bool     `json:"cuts,omitempty"`
	Assumed bool     `json:"assumed,omitempty"` // the files do not show that the commit deletes Policy, only that they replace it
	Reason  string   `json:"reason"`            // with the remedy
}

// Gaps returns the gaps of a commit that leads from one set of policies to another.
func Gaps(view *identity.View, before, after *policy.Set) []Gap {
	return gapsWithout(view, before, after, nil)
}

// GapsOfFiles is like [Gaps] for a commit of which only some files are known. It assumes that the commit deletes the
// policies that those make redundant.
func GapsOfFiles(view *identity.View, before, files *policy.Set) ([]Gap, error) {
	var list []policy.Policy
	for _, p := range files.Policies() {
		list = append(list, *p)
	}
	after, err := before.With(list...)
	if err != nil {
		return nil, err
	}
	before, after = effect.Permanent(before), effect.Permanent(after)

	u := effect.NewUniverse(view, before, after)
	affected := map[*effect.Party]bool{}
	for _, pod := range u.Affected(before, after) {
		affected[pod] = true
	}
	var replaced []policy.Key
	for _, p := range before.Policies() {
		if files.Find(p.Key()) != nil || policytext.IsSeparate(p) {
			continue
		}
		pods := u.Selected(p)
		isCandidate := len(pods) > 0 && !slices.ContainsFunc(pods, func(pod *effect.Party) bool { return !affected[pod] })
		if isCandidate && isRedundant(u, after, p) && !isRedundant(u, before, p) {
			replaced = append(replaced, p.Key())
		}
	}
	return gapsWithout(view, before, after, replaced), nil
}

func isRedundant(u *effect.Universe, set *policy.Set, p *policy.Policy) bool {
	for range u.Changes(set, set.Without(p.Key())) {
		return false
	}
	return true
}

func gapsWithout(view *identity.View, before, after *policy.Set, assumed []policy.Key) []Gap {
	before, after = effect.Permanent(before), effect.Permanent(after.Without(assumed...))
	writes, steady := compare(before, after)
	if !mayLeaveGap(writes) {
		return nil
	}

	tools := toolsFor(writes)
	found := map[*write]*finding{} // by the write that begins the gap
	for _, s := range subjectsOf(effect.NewUniverse(view, before, after), writes, steady) {
		for _, t := range tools {
			for _, f := range s.gaps(t) {
				if found[f.from] == nil {
					found[f.from] = &f
				}
				found[f.from].add(t, f.fault)
			}
		}
	}

	var out []Gap
	for _, f := range slices.SortedFunc(maps.Values(found), func(a, b *finding) int { return compareWrites(a.from, b.from) }) {
		out = append(out, f.gap(slices.Contains(assumed, f.from.policy().Key())))
	}
	return out
}

func compareWrites(a, b *write) int {
	return cmp.Compare(a.policy().Key().String(), b.policy().Key().String())
}

// compare returns the writes of a commit, and the policies that it leaves alone. Hooks have an order of their own, and
// count as those.
func compare(before, after *policy.Set) (writes []*write, steady []*policy.Policy) {
	isHook := func(p *policy.Policy) bool {
		return p.Annotations["argocd.argoproj.io/hook"]+p.Annotations["helm.sh/hook"] != ""
	}
	for _, next := range after.Policies() {
		old := before.Find(next.Key())
		if isHook(next) || old != nil && policytext.SameRules(old, next) && old.WorkloadMode() == next.WorkloadMode() {
			steady = append(steady, next)
		} else {
			writes = append(writes, &write{old, next})
		}
	}
	for _, old := range before.Policies() {
		if after.Find(old.Key()) == nil && !isHook(old) {
			writes = append(writes, &write{old: old})
		}
	}
	return writes, steady
}

// mayLeaveGap is false for a single write, and for new policies of one wave; see [subject.gaps].
func mayLeaveGap(writes []*write) bool {
	return len(writes) > 1 && slices.ContainsFunc(writes, func(w *write) bool { return !w.creates() || w.wave() != writes[0].wave() })
}

// A finding is a gap between two writes.
type finding struct {
	from, until *write
	fault       fault
	tools       []string
}

func (f *finding) add(t tool, more fault) {
	f.fault |= more
	if !slices.Contains(f.tools, t.name) {
		f.tools = append(f.tools, t.name)
		slices.Sort(f.tools)
	}
}

func (f *finding) gap(assumed bool) Gap {
	g := Gap{
		Policy: f.from.policy().Key().String(), Until: f.until.policy().Key().String(), Tools: f.tools,
		Opens: f.fault&opens != 0, Cuts: f.fault&cuts != 0, Assumed: assumed,
	}
	harm := map[fault]string{opens: "denied calls pass", cuts: "allowed calls fail", opens | cuts: "allowed calls fail and denied ones pass"}

	var remedy string
	switch {
	case f.until.deletes():
		remedy = "delete " + g.Until + " in an earlier commit"
	case f.from.deletes():
		remedy = fmt.Sprintf("annotate it with %s: %s in an earlier commit, or set that sync option on the Application", Options, PruneLast)
	case f.from.creates():
		remedy = fmt.Sprintf("annotate %s with %s: \"%d\"", g.Until, Wave, f.from.wave()-1)
	case f.until.creates():
		remedy = "add " + g.Until + " in an earlier commit, or give both policies new names"
	default:
		remedy = "give both policies new names"
	}

	g.Reason = fmt.Sprintf("%s can %s it before %s is %sd, and until then %s; %s",
		strings.Join(f.tools, " or "), f.from.verb(), g.Until, f.until.verb(), harm[f.fault], remedy)
	if assumed {
		g.Reason = "if the commit removes it, " + g.Reason
	}
	return g
}

func (w *write) verb() string {
	switch {
	case w.creates():
		return "create"
	case w.deletes():
		return "delete"
	}
	return "change"
}
