package protect

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	closingName   = "default-deny"
	closingPolicy = `# Isolates every pod of the namespace, so that a new service is not open until it has a policy.
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: ` + closingName + `, namespace: %s}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
`
)

// closable reports whether the run covers a whole namespace that is still open, and whose services are all enforced
// or have no connections.
func (r *run) closable() bool {
	ns := r.opts.Namespace
	return ns != "" && !r.facts.team && !r.facts.closed(ns) && !slices.ContainsFunc(r.report.Services, func(s *Service) bool {
		namespace, _ := split(s.Name)
		isSilent := len(s.Blockers) == 1 && s.Blockers[0].Reason == silent
		return namespace != ns || s.Stage != Enforced && !isSilent
	})
}

// closingStep returns the step that isolates the namespace's future services. A preview that breaks an edge is an error.
func (r *run) closingStep(ctx context.Context) (*Step, error) {
	ns := r.opts.Namespace
	text := fmt.Sprintf(closingPolicy, quote.YAML(ns))
	c := change{docs: []document{{policy.Key{Kind: policy.KindPolicy, Namespace: ns, Name: closingName}, text, text}}, mode: enforceMode}
	if r.opts.Kubernetes {
		c.namespace = ns
	}
	for _, s := range r.report.Services {
		if s.Mode != enforceMode && !r.opts.Kubernetes {
			c.services = append(c.services, s.Name)
		}
	}
	step := &Step{Action: Close, State: Planned}
	step.setChange(c)
	p, err := r.client.Preview(ctx, c.request())
	if err != nil {
		return nil, err
	}
	if len(p.Changed) > 0 {
		return nil, fmt.Errorf("close %s: it would replace %s; rename that policy first", ns, p.Changed[0])
	}
	if len(p.Breaks) > 0 {
		return nil, fmt.Errorf("close %s: it would break %s: %s", ns, edgeText(p.Breaks[0].Edge), p.Breaks[0].Reason)
	}
	step.Risks = append(r.risks(p, Close), r.requirement())
	return step, nil
}

// requirement describes what a closed namespace requires of a new service.
func (r *run) requirement() string {
	ns := quote.Shell(r.opts.Namespace)
	if !r.opts.Kubernetes && !r.newServicesEnforce() {
		return "a new service starts in the configured mode, in which its connections pass; to deny them until it has a policy, set enforce for " + ns + " in namespaceModes"
	}
	return "a new service can only use DNS until it has a policy; to let it learn one, run this before you deploy it: bulkhead mode " + ns + "/NAME learn"
}

func (r *run) newServicesEnforce() bool {
	for _, m := range r.facts.modes {
		if m.Service == "*" {
			return m.Mode == enforceMode
		}
	}
	return false
}
