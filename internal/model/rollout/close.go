package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	closingName   = "default-deny"
	closingPolicy = `# Isolates every workload of %s, so that a new service is not open until it has a policy.
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata:
  name: %s
  namespace: %s
spec:
  podSelector: {%s}
  policyTypes: [Ingress, Egress]
`
)

// closing suggests to close the namespace or project of a service.
func (r *Run) closing(service string) Suggestion {
	if r.Opts.Namespace == "" {
		r = r.withinApplication(r.Facts.applicationOf(service))
	}

	// This is composed before any step has stored an answer, so it repeats only those of the command line.
	r = r.within(r.Opts.Scope, r.Opts.Selects)
	r.Opts.Answers = r.given
	return r.Again(r.Command().Flag("--close"))
}

// needsSteps reports whether a service is not enforced yet, and has connections.
func needsSteps(s *Service) bool {
	onlySilent := len(s.Blockers) == 1 && s.Blockers[0].silent
	return s.Stage != Enforced && !onlySilent
}

// closable returns the parts of a run whose future services are open, and whose present ones need no further step.
func (r *Run) closable() []*Run {
	return slices.DeleteFunc(r.applications(), func(part *Run) bool {
		return part.closed() || slices.ContainsFunc(part.Report.Services, needsSteps)
	})
}

// PlanClosing returns a step for each namespace and project that can be closed, even together with the error of another.
func (r *Run) PlanClosing(ctx context.Context) (plan Plan, first error) {
	for _, part := range r.closable() {
		name := part.Opts.Namespace
		if r.Facts.Team && !r.Facts.CarriesModes() {
			plan.Notef("future services are open; only a cluster administrator can close %s: %s", name, r.Again(r.Opts.Scope.Flag("--close")))
			continue
		}
		if r.Opts.Namespace == "" && part.coversOnlyProject() && r.Facts.projectLabel(name) == "" {
			plan.Notef("%s was not closed, because none of its containers is running", name)
			continue
		}
		step, err := part.closingStep(ctx)
		first = cmp.Or(first, err)
		if err != nil {
			continue
		}
		if c := step.Change; c.Namespace != "" && r.Opts.Out == "" {
			if reason := r.managed(ctx, api.ModeLabel{Namespace: name, Mode: c.Mode}); reason != "" {
				plan.Waitf("", "%s: %s", reason, r.withFiles(name).unlisted())
				continue
			}
		}
		plan.Steps = append(plan.Steps, step)
	}
	return plan, first
}

// scope returns the namespace of the run's services, and their project if the run covers one.
func (r *Run) scope() (namespace, project string) {
	namespace, _ = Split(r.Report.Services[0].Name)
	if namespace == r.Opts.Namespace {
		return namespace, ""
	}
	return namespace, r.Opts.Namespace
}

func (r *Run) coversOnlyProject() bool {
	_, project := r.scope()
	return project != ""
}

// closed reports whether a policy isolates both directions of every workload of the namespace or project. What they
// are still allowed is in [Run.keptOpenBy].
func (r *Run) closed() bool {
	namespace, project := r.scope()
	return slices.ContainsFunc(r.Facts.Policies, func(p ActivePolicy) bool {
		coversScope := p.wide && p.Namespace == namespace && (p.project == "" || p.project == project)
		return coversScope && !p.Shadow() && len(p.Types) == 2 && !r.lacksMode(p)
	})
}

// lacksMode reports whether --close must still give its mode to a closing policy that an earlier release wrote on a host.
func (r *Run) lacksMode(p ActivePolicy) bool {
	if !r.Opts.Close || r.Opts.Kubernetes || !r.Facts.CarriesModes() || r.Facts.ModeOf("*").Mode == enforceMode {
		return false
	}
	d, err := r.closingDocument()
	return err == nil && isVersionOf(p, d) && policytext.ModeOf(p.YAML, d.Key) != policy.Enforce
}

// isVersionOf reports whether an active policy has the name and the rules of a document.
func isVersionOf(p ActivePolicy, d Document) bool {
	if p.Key() != d.Key || p.Shadow() {
		return false
	}
	old := ParseOne(p.YAML)
	return old != nil && policytext.SameRules(old, ParseOne(d.Text))
}

// closingStep returns the step that isolates future services. A broken call is an error, and no risk that can be
// accepted. [Run.Admit] reports the other consequences.
func (r *Run) closingStep(ctx context.Context) (*Step, error) {
	name := r.Opts.Namespace
	c, err := r.closingChange()
	if err != nil {
		return nil, err
	}

	// A database whose policy was written by hand or by an earlier release has none for the Jobs that add its members.
	for _, s := range r.Report.Services {
		namespace, _ := Split(s.Name)
		proposal, err := r.propose(ctx, proposalKey{namespace: namespace})
		if err != nil {
			return nil, err
		}
		c.Docs = append(c.Docs, r.companions(proposal, s.Name)...)
	}

	kept, lost, err := r.keepUnusedCalls(ctx)
	if err != nil {
		return nil, err
	}
	c.Docs = append(c.Docs, kept...)

	step := &Step{Action: Close, State: Planned, Application: name, closes: r.Report.Names()}
	step.SetChange(c)
	for _, d := range kept {
		step.Adds = append(step.Adds, "rules for calls that you have allowed, in "+r.Facts.Words.Policy(d.Key))
	}
	p, err := r.Preview(ctx, step)
	if err != nil {
		return nil, err
	}
	if closing := c.Docs[0]; closing.Edit == nil && slices.Contains(p.Changed, closing.Key.String()) {
		return nil, fmt.Errorf("close %s: it would replace %s; rename that policy first", name, r.Facts.Words.Policy(closing.Key))
	}
	if broken := impact.OfKind(r.Unintended(ctx, step, p), breaks); len(broken) > 0 {
		return nil, r.brokenByClosing(ctx, broken[0])
	}
	step.Risks = slices.Concat(r.risks(p, Close), r.closingRisks(), lost, r.expectedPeerRisks(), []string{r.requirement()})
	return step, nil
}

// keepUnusedCalls converts the accepted calls that have not passed yet into rules at the ends that closing isolates. Neither
// a review nor "allow" up to v0.7.0 writes those. If no rules can be written, risks names the calls.
func (r *Run) keepUnusedCalls(ctx context.Context) (docs []Document, risks []string, err error) {
	getsIsolated := func(service string, d policy.Direction) bool {
		inRun := slices.ContainsFunc(r.Report.Services, func(s *Service) bool { return s.Name == service })
		return inRun && r.Facts.isOpen(service, d)
	}
	intent := api.PatchRequest{Ahead: true}
	for _, e := range r.Facts.Review.Held {
		isUnused := e.State == StateAccepted && e.Count == 0 && (e.Denied == 0 || len(e.DeniedBy) == 0)
		if isUnused && (getsIsolated(e.Client, policy.Egress) || getsIsolated(e.Server, policy.Ingress)) {
			call := api.Connection{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
			intent.Calls = append(intent.Calls, api.Call{Connection: call})
			risks = append(risks, "you allowed "+r.Facts.edgeText(e.Edge)+", but it may be denied afterwards; allow it again then")
		}
	}
	if len(intent.Calls) == 0 {
		return nil, nil, nil
	}

	// Rules for open ends change no verdict. A patch that does would open what something else has closed since.
	docs, p, err := r.Patch(ctx, &Plan{}, intent)
	opens := slices.ContainsFunc(docs, func(d Document) bool { return len(d.Effect.Changes) > 0 })
	switch {
	case api.HasCode(err, api.BadRequest), api.HasCode(err, api.NotFound): // an older daemon, or a service that is gone
		return nil, risks, nil
	case err != nil:
		return nil, nil, err
	case opens || len(p.Obstacles) > 0:
		return nil, risks, nil
	}
	return docs, nil, nil
}

// closingRisks describes what closing takes from the present services that are open in a direction.
func (r *Run) closingRisks() (risks []string) {
	for _, direction := range directions {
		var open []string
		for _, s := range r.Report.Services {
			if s.Stage == Enforced && r.Facts.isOpen(s.Name, direction) {
				open = append(open, s.Name)
			}
		}
		if len(open) > 0 {
			risks = append(risks, fmt.Sprintf("the calls %s %s are open now, and will be blocked too, unless a rule allows them",
				toOrFrom(direction.String()), r.Facts.list(open)))
		}
	}
	return risks
}

// isOpen reports whether no policy isolates a direction of a service.
func (f *Facts) isOpen(service string, d policy.Direction) bool {
	return !slices.Contains(f.ModeOf(service).Isolated, d.String())
}

// brokenByClosing returns the error for a call that closing would break.
func (r *Run) brokenByClosing(ctx context.Context, c api.Consequence) error {
	err := fmt.Errorf("close %s: it would break %s: %s", r.Opts.Namespace, r.Facts.edgeText(*c.Call), c.Cause)
	ends := map[policy.Direction]string{policy.Egress: c.Call.Client, policy.Ingress: c.Call.Server}
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} { // the order in which a call meets them
		service := ends[d]
		if len(r.Facts.Own(service)) == 0 || !r.Opts.Selects(service) || !r.Facts.isOpen(service, d) {
			continue
		}

		name := r.Facts.Words.Name(service)
		isTried := slices.ContainsFunc(r.narrowings, func(t *narrowShadows) bool { return slices.Contains(t.services, service) })
		if isTried || r.isNarrowed(service) { // the user has given that answer already
			return fmt.Errorf("%w; the narrower policies of %s must be active first; to continue: %s", err, name, r.Again(r.Command()))
		}
		return fmt.Errorf("%w; first give %s rules for both directions: %s", err, name, r.narrowCommand(service))
	}
	err = fmt.Errorf("%w; first run: %s", err, r.allow(*c.Call))
	if rejecting := r.Rejecting(ctx, connectionOf(apirow.ByName(*c.Call)))[0]; rejecting.Command != "" {
		err = fmt.Errorf("%w; or: %s", err, rejecting)
	}
	return err
}

// closingChange returns the closing policy, which carries the mode enforce, and the modes that go with it.
func (r *Run) closingChange() (Change, error) {
	c := Change{Mode: enforceMode}
	d, err := r.closingDocument()
	if err != nil {
		return c, err
	}
	for _, p := range r.Facts.Policies {
		if isVersionOf(p, d) {
			d = unedited(p)
		}
	}

	// Unlike the mode of a policy, the label is out of a team's reach.
	if r.Opts.Kubernetes && !r.Facts.Team && (r.Opts.Out == "" || !r.Facts.CarriesModes()) {
		c.Namespace = r.Opts.Namespace
	}
	for _, s := range r.Report.Services {
		if s.Mode != enforceMode && !r.Opts.Kubernetes && !canCarry(r.Facts.ModeOf(s.Name), enforceMode) {
			c.Services = append(c.Services, s.Name)
		}
	}
	err = c.carry(d, modeNamed(c.Mode))
	return c, err
}

// closingDocument returns the policy that selects the whole namespace, or the project by the label of its engine.
func (r *Run) closingDocument() (Document, error) {
	namespace, project := r.scope()
	key := policy.Key{Kind: policy.KindPolicy, Namespace: namespace, Name: closingName}
	selector := ""
	if project != "" {
		label := r.Facts.projectLabel(project)
		if label == "" {
			return Document{}, fmt.Errorf("close %s: none of its containers is running; start the project first", project)
		}
		key.Name += "-" + strings.ToLower(strings.Trim(strings.ReplaceAll(project, "_", "."), ".-"))
		selector = fmt.Sprintf("matchLabels: {%s: %s}", label, quote.YAML(project))
	}
	text := fmt.Sprintf(closingPolicy, quote.Text(r.Opts.Namespace), quote.YAML(key.Name), quote.YAML(namespace), selector)
	return Document{Key: key, Text: text}, nil
}

// projectLabel returns the key of a label that names a project, or "" if no running workload has one. Of several keys it
// returns the smallest, so that the result does not depend on the order of a map.
func (f *Facts) projectLabel(project string) (label string) {
	for _, w := range f.Workloads {
		for key, value := range w.Labels {
			namesProject := directory.Project(identity.Labels{key: value}) == project
			if namesProject && (label == "" || key < label) {
				label = key
			}
		}
	}
	return label
}

// requirement describes what a closed namespace or project requires of a new service.
func (r *Run) requirement() string {
	namespace, project := r.scope()
	switch future := r.Facts.ModeOf("*"); {
	case future.Mode == enforceMode || canCarry(future, enforceMode):
	case future.ByCommand:
		return "the mode that was set for all services overrides the policy, so a new service starts in mode " + future.Mode
	case !r.Opts.Kubernetes: // the daemon is older
		return "a new service starts in the configured mode; unless that is enforce, its connections pass; " +
			"to deny them until it has a policy, set enforce for " + quote.Shell(namespace) + " in namespaceModes"
	}
	// Mode learn would not do: the enforced servers of the new service would still deny it.
	example := terminal.Verbatim(command.Trial(time.Hour, cmp.Or(project, namespace)+"/NAME").String())
	return r.risk(Sayf("a new service can only use DNS until it has a policy; to find its calls, run this before you deploy it: %s", example))
}
