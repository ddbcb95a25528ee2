package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/threshold"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Options configure [Check].
type Options struct {
	Now   time.Time     // the current time; if zero, the checks of expiry and use are skipped
	Soon  time.Duration // how long before its expiry a rule is reported; default 14 days
	Bound int           // maximum number of rule pairs to compare; default 5,000,000

	// Used returns when a rule was last used. It may be nil.
	Used func(p *policy.Policy, d policy.Direction, rule int) Use

	Idle    time.Duration // how long a rule may be unused before it is reported; default 30 days
	Partial bool          // the view has only some namespaces, and the others are not checked
	Strict  bool          // the view includes a daemon's configuration, so its networks and NoDNS are authoritative

	// Unread names objects or files that may define workloads missing from the view. Findings about
	// missing workloads are then notes.
	Unread   []string
	Recorded []policy.Connection // connections that were observed; needs a view

	// Templates stand for the workloads of controllers that may have no replicas. They count like past workloads.
	Templates []*identity.Workload

	// Keep, if set, selects the findings to return. They have no position yet, because that needs another parse of the policy.
	Keep func(Finding) bool
}

const defaultSoon = 14 * 24 * time.Hour

// IgnoreAnnotation is a comma-separated list of checks that are not reported for a policy. "all" disables every check
// except that of this annotation.
const IgnoreAnnotation = "bulkhead.dev/lint-ignore"

// Check checks every policy and shadow of a set: alone, against the others, and against the workloads and Services of a
// view, which may be nil. The findings are sorted by position. If the set is too large to compare all rules, a note
// says so.
func Check(s *policy.Set, v *identity.View, o Options) []Finding {
	o.Soon = cmp.Or(o.Soon, defaultSoon)
	o.Idle = cmp.Or(o.Idle, threshold.DefaultIdle)
	o.Bound = cmp.Or(o.Bound, defaultBound)
	l := &linter{view: v, options: o, hints: map[string]string{}}
	for _, p := range slices.Concat(s.Policies(), s.Shadows()) {
		l.load(p)
	}
	if v != nil {
		l.past = slices.Concat(v.Past(o.Now), o.Templates)
	}
	l.learnLabels()
	l.learnDNS()
	for _, p := range l.policies {
		l.policy(p)
	}
	for _, r := range l.rules {
		l.rule(r)
	}
	l.order()
	l.onDenyConflicts(s)
	l.lookups(s)
	l.labelTypos()
	l.derivedLabels()
	l.recorded(s)
	l.nodePortBypass(s)
	l.discountMissing()
	return sortFindings(l.keptFindings())
}

// linter holds the state of one call of Check.
type linter struct {
	view     *identity.View // may be nil
	options  Options
	policies []*policy.Policy
	rules    []*rule
	groups   []string             // names of the AddressGroups
	past     []*identity.Workload // past workloads of services that are not running now, such as jobs
	known    vocabulary
	dnsRules dnsRules
	pairs    int              // number of rule pairs compared so far
	findings []Finding        // without positions
	owners   []*policy.Policy // of each finding

	dnsPorts  []int32              // ports on which resolvers listen
	resolvers []*identity.Workload // workloads that listen on a resolver port
	owned     []owned              // the addresses of pods, sorted; built by podsIn on first use
	hints     map[string]string    // the cached results of hint, by namespace
	compared  int                  // number of values that nearest has searched

	placed *policy.Policy // the policy whose positions are cached in places
	places *policy.Positions
}

// load adds a policy and its rules, or the name of an AddressGroup.
func (l *linter) load(p *policy.Policy) {
	if p.Kind == policy.KindAddressGroup {
		l.groups = append(l.groups, p.Name)
		return
	}
	l.policies = append(l.policies, p)
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		for i := range p.Rules(d) {
			r := readRule(p, d, i)
			r.index = len(l.rules)
			l.rules = append(l.rules, r)
		}
	}
}

// countPair counts the comparison of two rules, and reports whether it is within the limit.
func (l *linter) countPair() bool {
	l.pairs++
	return l.pairs <= l.options.Bound
}

// add records a finding at a path of a policy, unless the policy ignores the check. The caller may modify the result
// until the next call.
func (l *linter) add(p *policy.Policy, path, check, format string, args ...any) *Finding {
	kind := checkOf(check)
	f := Finding{Check: check, Severity: kind.Severity, Policy: p.Key().String(), Path: path, Message: fmt.Sprintf(format, args...)}
	if check != checkIgnore && ignores(p, check) {
		return &f // the caller may still modify the finding, but it is not recorded
	}
	l.findings = append(l.findings, f)
	l.owners = append(l.owners, p)
	return &l.findings[len(l.findings)-1]
}

// keptFindings returns the findings that [Options.Keep] selects, with their positions.
func (l *linter) keptFindings() (out []Finding) {
	for i, f := range l.findings {
		if l.options.Keep == nil || l.options.Keep(f) {
			f.File, f.Line, f.Column = splitPlace(l.at(l.owners[i], f.Path))
			out = append(out, f)
		}
	}
	return out
}

// at returns the position of a field. It caches the positions of the last policy, because
// consecutive findings usually belong to the same policy.
func (l *linter) at(p *policy.Policy, path string) string {
	if l.placed != p {
		l.placed = p
		l.places = p.Positions()
	}
	return l.places.At(path)
}

func ignored(p *policy.Policy) []string {
	var out []string
	for _, name := range strings.Split(p.Annotations[IgnoreAnnotation], ",") {
		name = strings.TrimSpace(name)
		if name != "" {
			out = append(out, name)
		}
	}
	return out
}

func ignores(p *policy.Policy, check string) bool {
	names := ignored(p)
	return slices.Contains(names, check) || slices.Contains(names, "all")
}

// fix sets the suggested correction.
func (f *Finding) fix(format string, args ...any) *Finding {
	f.Fix = fmt.Sprintf(format, args...)
	return f
}

// replace sets the value to replace and its replacement.
func (f *Finding) replace(old, with string) *Finding {
	f.Old = old
	f.New = with
	return f
}

func (f *Finding) as(s Severity) *Finding {
	f.Severity = s
	return f
}

// policy runs the checks that concern one policy as a whole.
func (l *linter) policy(p *policy.Policy) {
	l.ignoreList(p)
	l.blank(p)
	l.selected(p)
	l.converted(p)
	l.types(p)
	l.dns(p)
	l.mesh(p)
}

// rule runs the checks that concern a single rule.
func (l *linter) rule(r *rule) {
	l.expiry(r)
	l.unused(r)
	l.width(r)
	for i := range r.Peers {
		l.peer(r, i)
	}
	l.eitherOr(r)
	l.redundantItems(r)
	l.strayPorts(r)
	l.deniesDNS(r)
	l.deniesNode(r)
	servers, known := l.servers(r)
	for i := range r.Ports {
		l.port(r, i, servers, known)
	}
}

func (l *linter) ignoreList(p *policy.Policy) {
	for _, name := range ignored(p) {
		if name != "all" && !slices.Contains(checkNames(), name) {
			f := l.add(p, "metadata.annotations["+IgnoreAnnotation+"]", checkIgnore, "%s names check %q, which does not exist",
				IgnoreAnnotation, name)
			if near := policy.Nearest(name, checkNames()); near != "" {
				f.fix("write %s", near)
			} else {
				f.fix("remove it; the checks are listed in the documentation of policy lint")
			}
		}
	}
}

// expiry reports rules that have expired or will soon.
func (l *linter) expiry(r *rule) {
	if l.options.Now.IsZero() || r.Expires.IsZero() {
		return
	}
	path := r.path() + ".expires"
	remaining := r.Expires.Sub(l.options.Now)
	switch {
	case remaining <= 0:
		l.add(r.owner, path, checkExpired, "the rule expired on %s and has no effect", day(r.Expires)).
			fix("remove it, or give it a later date")
	case remaining < l.options.Soon:
		l.add(r.owner, path, checkExpires, "the rule expires on %s, in %s", day(r.Expires), inDays(remaining)).
			fix("give it a later date if it is still needed")
	}
}

func day(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

func inDays(d time.Duration) string {
	if d < 2*time.Hour {
		return count.Of(int(d.Minutes()), "minute", "minutes")
	}
	if d < 48*time.Hour {
		return count.Of(int(d.Hours()), "hour", "hours")
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}

// converted reports the parser's warnings, except for host bits, which have their own check.
func (l *linter) converted(p *policy.Policy) {
	if len(p.Warnings) == 0 {
		return
	}
	hostBits := p.HostBitWarnings()
	for _, w := range p.Warnings {
		if !slices.Contains(hostBits, w) {
			l.add(p, "kind", checkConverted, "%s", w)
		}
	}
}
