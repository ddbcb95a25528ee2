package protect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/servicename"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	closingName   = "default-deny"
	closingPolicy = `# Isolates every workload of %s, so that a new service is not open until it has a policy.
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: %s, namespace: %s}
spec:
  podSelector: {%s}
  policyTypes: [Ingress, Egress]
`
)

// offerClosing adds the step that closes the namespace or project, if the user asked for it or can be asked.
func (r *run) offerClosing(ctx context.Context) error {
	name := r.opts.Namespace
	switch {
	case r.opts.All && name == "":
		return r.offerClosingAll(ctx)
	case name == "" || r.closed() || slices.ContainsFunc(r.report.Services, needsSteps):
		return nil
	case r.facts.team:
		r.notef("future services are open; only a cluster administrator can close %s: bulkhead protect%s --close", name, r.opts.Scope)
		return nil
	case !r.opts.Close && r.terminal == nil:
		r.notef("future services of %s are open; to close it: %s", name, r.command("--close"))
		return nil
	}
	step, err := r.closingStep(ctx)
	if err != nil {
		return err
	}
	r.report.Steps = append(r.report.Steps, step)
	return r.take(ctx, step)
}

// closeCommands returns the command that closes the namespace or project of a service.
func (r *run) closeCommands(service string) []string {
	if r.opts.Namespace != "" {
		return []string{r.command("--close")}
	}
	name, _ := split(service)
	for _, w := range r.facts.workloads {
		if project := servicename.Project(w.Labels); w.Service == service && project != "" {
			name = project
		}
	}
	opts := *r.opts
	opts.Scope = " -n " + quote.Shell(name)
	whole := *r
	whole.opts = &opts
	return []string{whole.command("--close")}
}

// needsSteps reports whether a service is not enforced yet, and has connections.
func needsSteps(s *Service) bool {
	onlySilent := len(s.Blockers) == 1 && s.Blockers[0].Reason == silent
	return s.Stage != Enforced && !onlySilent
}

// scope returns the namespace of the run's services, and their project if the run covers one.
func (r *run) scope() (namespace, project string) {
	namespace, _ = split(r.report.Services[0].Name)
	if namespace == r.opts.Namespace {
		return namespace, ""
	}
	return namespace, r.opts.Namespace
}

// closed reports whether a policy isolates both directions of every workload of the namespace or project.
func (r *run) closed() bool {
	namespace, project := r.scope()
	return slices.ContainsFunc(r.facts.policies, func(p activePolicy) bool {
		coversScope := p.wide && p.Namespace == namespace && (p.project == "" || p.project == project)
		return coversScope && !p.shadow() && len(p.Types) == 2
	})
}

// closingStep returns the step that isolates future services. A preview that breaks an edge is an error.
func (r *run) closingStep(ctx context.Context) (*Step, error) {
	name := r.opts.Namespace
	d, err := r.closingDocument()
	if err != nil {
		return nil, err
	}
	c := change{docs: []document{d}, mode: enforceMode}
	if r.opts.Kubernetes {
		c.namespace = name
	}
	for _, s := range r.report.Services {
		if s.Mode != enforceMode && !r.opts.Kubernetes {
			c.services = append(c.services, s.Name)
		}
	}
	step := &Step{Action: Close, State: Planned}
	step.setChange(c)
	p, err := r.preview(ctx, c.request())
	if err != nil {
		return nil, err
	}
	if len(p.Changed) > 0 {
		return nil, fmt.Errorf("close %s: it would replace %s; rename that policy first", name, p.Changed[0])
	}
	if len(p.Breaks) > 0 {
		return nil, fmt.Errorf("close %s: it would break %s: %s", name, edgeText(p.Breaks[0].Edge), p.Breaks[0].Reason)
	}
	step.Risks = append(r.risks(p, Close), r.requirement())
	return step, nil
}

// closingDocument returns the policy that selects the whole namespace, or the project by the label of its engine.
func (r *run) closingDocument() (document, error) {
	namespace, project := r.scope()
	key := policy.Key{Kind: policy.KindPolicy, Namespace: namespace, Name: closingName}
	selector := ""
	if project != "" {
		label := r.facts.projectLabel(project)
		if label == "" {
			return document{}, fmt.Errorf("close %s: none of its containers is running; start the project first", project)
		}
		key.Name += "-" + strings.ToLower(strings.Trim(strings.ReplaceAll(project, "_", "."), ".-"))
		selector = fmt.Sprintf("matchLabels: {%s: %s}", label, quote.YAML(project))
	}
	text := fmt.Sprintf(closingPolicy, quote.Text(r.opts.Namespace), quote.YAML(key.Name), quote.YAML(namespace), selector)
	return document{key: key, text: text, generated: text}, nil
}

// projectLabel returns the key of a label that names a project, or "" if no running workload has one. Of several keys it
// returns the smallest, so that the result does not depend on the order of a map.
func (f *facts) projectLabel(project string) (label string) {
	for _, w := range f.workloads {
		for key, value := range w.Labels {
			namesProject := servicename.Project(identity.Labels{key: value}) == project
			if namesProject && (label == "" || key < label) {
				label = key
			}
		}
	}
	return label
}

// requirement describes what a closed namespace or project requires of a new service.
func (r *run) requirement() string {
	namespace, project := r.scope()
	byDefault := func(m api.ServiceMode) bool { return m.Service == "*" && m.Mode == enforceMode }
	if !r.opts.Kubernetes && !slices.ContainsFunc(r.facts.modes, byDefault) {
		return "a new service starts in the configured mode; unless that is enforce, its connections pass; " +
			"to deny them until it has a policy, set enforce for " + quote.Shell(namespace) + " in namespaceModes"
	}
	prefix := "" // of the name of a service
	if project != "" {
		prefix = project + "-"
	}
	return "a new service can only use DNS until it has a policy; to let it learn one, run this before you deploy it: bulkhead mode " +
		quote.Shell(namespace+"/"+prefix+"NAME") + " learn"
}
