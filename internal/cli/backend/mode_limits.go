package backend

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policymode"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// planLimits makes the mode of a namespace prevail over stricter modes that policies carry, so that it ends an outage.
// Editing these policies would not do: a controller would restore them. The next mode of the namespace lifts the limit.
func (b *Cluster) planLimits(ctx context.Context, p *plan) {
	ofNamespaces := slices.DeleteFunc(slices.Clone(p.labels), func(l api.ModeLabel) bool { return l.Service != "" })
	if len(ofNamespaces) == 0 {
		return
	}
	carried, unknown := b.carriedModes(ctx) // while no daemon answers, any policy may carry a mode

	for _, l := range ofNamespaces {
		limit := api.ModeLabel{Namespace: l.Namespace, Service: kube.ModeLimit}
		mode, err := policy.ParseMode(l.Mode)
		if err == nil && mode != policy.Enforce && (unknown != nil || carried[l.Namespace] > mode) {
			limit.Mode = l.Mode
			p.warnings = append(p.warnings, "policies cannot raise a mode in "+l.Namespace+
				" until you run: kubectl "+command.NamespaceMode(l.Namespace, api.ModeDefault).String())
		}
		p.labels = append(p.labels, limit)
	}
}

// carriedModes returns the strictest mode that a policy carries in each namespace.
func (b *Cluster) carriedModes(ctx context.Context) (map[string]policy.Mode, error) {
	policies, err := b.daemon.Policies(ctx)
	carried := map[string]policy.Mode{}
	for _, p := range policies {
		if !strings.Contains(p.YAML, policy.WorkloadModeAnnotation) {
			continue // saves parsing it
		}
		mode := policymode.Of(p.YAML, policy.Key(nameOf(p)))
		for _, service := range append(p.Selects, p.Namespace) {
			namespace, _, _ := strings.Cut(service, "/")
			carried[namespace] = max(carried[namespace], mode)
		}
	}
	return carried, err
}
