package rollout

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The names of modes in the API.
var (
	enforceMode = policy.Enforce.String()
	alertMode   = policy.Alert.String()
)

// Assess returns the stage, the blockers and the next action of each selected service. It does no I/O.
func Assess(f *Facts, o *Options) *Report {
	r := NewReport()
	selected, runBlockers := f.sortOutRuns(r, f.selected(o), o)
	for _, m := range selected {
		if f.hostNetwork(m.Service) {
			r.onHost = append(r.onHost, f.Words.Name(m.Service))
			r.Detailf("%s uses the host's network, where no policy applies", f.Words.Name(m.Service))
			continue
		}
		s := &Service{Name: m.Service, Mode: m.Mode}
		s.Stage, s.Next = f.stage(m, o)

		// This step only adds the upstreams of a DNS server, and a restart before it could end all name resolution.
		s.urgent = (m.Mode == enforceMode || len(f.Own(m.Service)) > 0) && len(f.upstreamRules(m.Service)) > 0
		if s.urgent {
			s.Next = Update
		}

		if b, found := runBlockers[m.Service]; found {
			s.Block(nil, b)
		} else if s.Stage != Enforced && !s.urgent {
			for _, b := range f.Blockers(m, s.Next, o) {
				s.Block(o.accepted(), b)
			}
		} else if s.Stage == Enforced {
			s.Blockers = inactive(m)
			r.Remark(nil, f.enforcedNotes(m)...)
			r.Remark(nil, f.unseenNotes(m)...)
		}
		r.Services = append(r.Services, s)
	}
	r.Remark(r.Names(), f.clientNotes()...)
	denials, futile := f.denials(o)
	r.Denials = denials
	if futile > 0 {
		r.Remark(nil, futileNote(futile, f.Words))
	}
	return r
}

// selected returns the selected services that run, have run, or are CronJobs.
func (f *Facts) selected(o *Options) (out []api.ServiceMode) {
	known := slices.Clone(f.Modes)
	for _, d := range f.Review.Unseen { // an entry without a server is a CronJob that never ran
		if d.Server == "" && !slices.ContainsFunc(known, func(m api.ServiceMode) bool { return m.Service == d.Client }) {
			known = append(known, api.ServiceMode{Service: d.Client})
		}
	}
	for _, m := range known {
		if m.Service == "*" || !o.Selects(m.Service) { // "*" is the row of the default mode
			continue
		}
		_, learned := f.Learning[m.Service]
		if m.Workloads > 0 || learned || f.Team || f.neverRan(m.Service) {
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b api.ServiceMode) int { return strings.Compare(a.Service, b.Service) })
	return out
}

// neverRan reports whether a service is a CronJob of which no connection was seen.
func (f *Facts) neverRan(service string) bool {
	return slices.ContainsFunc(f.Review.Unseen, func(d api.Dependency) bool { return d.Client == service && d.Server == "" })
}

// stage returns the stage of a service, and the next action if nothing blocks it.
func (f *Facts) stage(m api.ServiceMode, o *Options) (Stage, Action) {
	hasOwn := len(f.Own(m.Service)) > 0
	enforces := m.Mode == enforceMode && m.Response == nil // a response ends
	shadows := f.tried(m.Service)
	active := f.selecting(m.Service, func(p ActivePolicy) bool { return !p.Shadow() })
	// Even without a policy of its own, a service is done if both directions are isolated and no shadow is being tried.
	isolatedByOthers := len(m.Isolated) == 2 && len(shadows) == 0
	stage := Learning
	next := Try
	switch {
	case enforces && (hasOwn || isolatedByOthers):
		stage = Enforced
		next = ""
	case enforces && len(shadows) > 0:
		stage = Shadow
		next = Promote
	case enforces && (len(active) > 0 || f.mayShareList(m) || f.Team || (o.Out != "" && o.Kubernetes)):
		// The policy is tried as a shadow instead of in mode alert. That mode would suspend the policies that are enforced
		// now, and neither a team nor a file can lower a mode.
		next = TryShadow
		if o.Out != "" {
			next = Promote // the review of the commit takes the place of the shadow
		}
	case hasOwn && (m.Mode == alertMode || m.Response != nil):
		stage = Alert
		next = f.nextInAlert(m, o)
	}
	// An enforced job that has ended gets its accepted connections at once: while they are denied, it cannot finish a run.
	ended := enforces && m.Workloads == 0
	if (hasOwn || stage == Enforced || ended) && f.lacksAccepted(m.Service) {
		next = Update
	}
	return stage, next
}

// mayShareList reports whether a list of lookups for several services may select one that does not run. Such a policy
// names only the running ones.
func (f *Facts) mayShareList(m api.ServiceMode) bool {
	namespace, _ := Split(m.Service)
	return m.Workloads == 0 && slices.ContainsFunc(f.Policies, func(p ActivePolicy) bool {
		isList := !p.Shadow() && p.parsed != nil && p.parsed.Spec.Lookups != nil
		return isList && !p.exclusive() && (p.Namespace == "" || p.Namespace == namespace)
	})
}

// Blockers returns the reasons why a service cannot take its next action.
func (f *Facts) Blockers(m api.ServiceMode, next Action, o *Options) (out []Blocker) {
	if r := m.Response; r != nil { // a step that sets a mode would end it
		out = append(out, Blocker{
			Reason:   "a response to an alert enforces it only until " + r.Until.Local().Format("Jan _2 15:04"),
			Remedies: remedies(f.Suggest(advice.Open, command.AckAlert(r.Alert), m.Service)),
		})
	}
	for _, e := range f.undecided() {
		if touches(e.Edge, m.Service) {
			out = append(out, Blocker{Reason: f.describe(e), Remedies: f.decisions(e, o), Edge: e.Edge})
		}
	}
	switch {
	case f.Team && f.onlySetsMode(m.Service, next) && !canCarry(m, actions[next].mode):
		return append(out, Blocker{
			Reason:   "only a cluster administrator can change its mode, with this command",
			Remedies: remedies(f.Suggest(advice.Protect, o.Scope, f.covered(o)...)),
		})
	case f.Team || next == Update:
		// A user without access to the daemons cannot read whether learning is complete. The step that enforces lists
		// that as a risk instead.
		return out
	}
	if next == Enforce {
		out = append(out, f.openAlerts(m.Service)...)
	}
	if denied := f.starvedBy(m.Service, o); len(denied) > 0 {
		return append(out, denied...)
	}
	return append(out, f.unready(m, o)...)
}

// unready returns the reasons to believe that some connections of a service were not seen yet.
func (f *Facts) unready(m api.ServiceMode, o *Options) (out []Blocker) {
	namespace, name := Split(m.Service)
	if f.neverRan(m.Service) {
		run := fmt.Sprintf("kubectl -n %s create job %s --from=cronjob/%s",
			quote.Shell(namespace), quote.Shell(name+declared.ManualSuffix), quote.Shell(name))
		return []Blocker{{Risk: RiskJob, Reason: "no call of this CronJob was seen; run it once", Remedies: remedies(literal(advice.Restart, run, m.Service))}}
	}
	out = f.unseenBlockers(m)
	learning := f.Learning[m.Service]
	// A stopped service with little traffic has another remedy below.
	if !learning.StartSeen && (m.Workloads > 0 || learning.EnoughTraffic) {
		out = append(out, Blocker{
			Risk:     RiskStart,
			Reason:   "the start was not seen, so calls may be missing",
			Remedies: f.restarting(m.Service, o.Kubernetes),
		})
	}
	for _, server := range learning.Unsettled {
		out = append(out, Blocker{
			Risk:     RiskStart,
			Reason:   f.Words.Name(server) + " listens on an undeclared ephemeral port; a restart shows whether that port changes",
			Remedies: f.restarting(server, o.Kubernetes),
		})
	}
	if !learning.Ready && !learning.EnoughTraffic {
		b := because(Sayf("too few calls were seen to expect that none is missing; wait for more traffic, and see: %s", Inspect("bulkhead learn")))
		if m.Workloads == 0 {
			b = Blocker{Reason: "too few runs were seen; run it again, or wait for its next runs", IfGone: true, Remedies: f.forgetting(m.Service)}
		}
		b.Risk = RiskTraffic
		out = append(out, b)
	}
	return out
}

// forgetting returns the remedy for a service that will not run again.
func (f *Facts) forgetting(service string) Remedies {
	return remedies(f.Suggest(advice.Record, command.ForgetFlows(service), service))
}

// enforcedNotes describes the limits of the protection of an enforced service.
func (f *Facts) enforcedNotes(m api.ServiceMode) []Sentence {
	denied := slices.ContainsFunc(f.Review.Denied, func(e api.HeldEdge) bool { return !e.Futile && touches(e.Edge, m.Service) })
	name := f.Words.Name(m.Service)
	switch {
	case f.lacksRules(m.Service): // the next step changes its policies
	case len(f.Own(m.Service)) > 0:
		if len(m.Isolated) == 1 {
			return []Sentence{Sayf("only the calls %s %s are restricted; "+
				"to see a policy for both directions: %s", toOrFrom(m.Isolated[0]), name, f.Suggest(advice.Inspect, command.Generate(m.Service)))}
		}
	case len(m.Isolated) == len(directions) && f.hasOwnRules(m.Service): // those and the closing policy suffice
	case denied: // mode learn is not suggested, because the other end would still deny the connections
		return []Sentence{Sayf("%s has no policy of its own; allowing one of its blocked calls creates one", name)}
	case !f.isInTrial(m.Service): // a trial has its own note
		return []Sentence{Sayf("%s has no policy of its own; to find its calls: %s", name, f.Suggest(advice.Open, command.Trial(time.Hour, m.Service), m.Service))}
	}
	return nil
}

// hasOwnRules reports whether a policy that was written for a service allows some call for good.
func (f *Facts) hasOwnRules(service string) bool {
	lasts := func(r policy.Rule) bool { return r.Action == policy.ActionAllow && r.Expires.IsZero() }
	return len(f.selecting(service, func(p ActivePolicy) bool {
		return p.parsed != nil && !p.wide && !p.Shadow() && slices.ContainsFunc(slices.Concat(p.parsed.Spec.Ingress, p.parsed.Spec.Egress), lasts)
	})) > 0
}

// byName is [apirow.ByName] for an edge in review.
func byName(e api.HeldEdge) api.HeldEdge {
	e.Edge = apirow.ByName(e.Edge)
	return e
}
