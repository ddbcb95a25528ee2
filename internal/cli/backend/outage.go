package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Users lower a mode to end an outage. Where that cannot work, they are told what does.

// stopsBlocking reports whether a label sets a namespace or service to a mode in which all traffic passes.
func stopsBlocking(l api.ModeLabel) bool {
	mode, err := policy.ParseMode(l.Mode)
	return err == nil && mode != policy.Enforce && l.Service != kube.ModeLimit
}

// withModeRemedy adds to the refusal of a lower mode what the user can do instead.
func (b *Cluster) withModeRemedy(ctx context.Context, p *plan, err error) error {
	var refusal *api.Error
	i := slices.IndexFunc(p.labels, stopsBlocking)
	if i < 0 || len(p.puts)+len(p.deletes) > 0 || !errors.As(err, &refusal) {
		return err
	}

	out := *refusal
	label := p.labels[i]
	switch {
	case refusal.Patch != "":
		out.Message += "; to end an outage now, " + strings.Join(b.waysOut(ctx, label), "; or ")
	case refusal.Code == api.Denied:
		names, services, managed := b.enforcingPolicies(ctx, label)
		if len(managed) > 0 {
			out.Message += fmt.Sprintf("; a live edit would be reverted for %s, so set %s=alert in your repository, or %s",
				strings.Join(managed, ", "), policy.WorkloadModeAnnotation, allowBlocked(label.Namespace))
		}
		if len(names) > 0 {
			lower := fmt.Sprintf("kubectl -n %s annotate --overwrite --field-manager=%s %s %s=alert",
				label.Namespace, permanentManager, strings.Join(names, " "), policy.WorkloadModeAnnotation)
			out.Message += "; to lower the mode that your own policies set for all pods that they select, run: " + lower
			out.Advice = &[]advice.Advice{{Command: lower, Purpose: advice.Open, Services: ordered.Union(services)}}
		}
	}
	return &out
}

// waysOut lists the ways to end an outage if a controller would revert a label, from the narrowest to the widest.
func (b *Cluster) waysOut(ctx context.Context, refused api.ModeLabel) []string {
	ways := []string{allowBlocked(refused.Namespace)}
	ofService := api.ModeLabel{Namespace: refused.Namespace, Service: "SERVICE", Mode: refused.Mode}
	if refused.Service == "" && b.ManagerOf(ctx, ofService) == "" {
		ways = append(ways, "lower the mode of one service: kubectl "+command.Mode(refused.Namespace+"/SERVICE", refused.Mode).String())
	}
	return append(ways, "turn on the emergency switch: kubectl bulkhead mode --all learn")
}

// allowBlocked returns the way to end an outage that no controller reverts, and that needs no right to a Namespace.
func allowBlocked(namespace string) string {
	return "allow the blocked calls, which this lists with their commands: kubectl " + command.Alerts().In(namespace).String()
}

// enforcingPolicies returns kubectl's names of the policies that carry enforce for the subject of a label, and the
// services that they select. Those whose mode another tool would restore are in managed instead, with that tool.
func (b *Cluster) enforcingPolicies(ctx context.Context, l api.ModeLabel) (names, services, managed []string) {
	resources := map[string]string{policy.KindPolicy: "bhp", policy.KindNetworkPolicy: "netpol"}
	policies, _ := b.daemon.Policies(ctx) // the caller reports the refusal either way
	for _, p := range policies {
		selects := l.Service == "" || slices.Contains(p.Selects, l.Namespace+"/"+l.Service)
		if p.Namespace != l.Namespace || !selects || policytext.ModeOf(p.YAML, policy.Key(nameOf(p))) != policy.Enforce {
			continue
		}
		name := resources[p.Kind] + "/" + p.Name
		if tool := b.managerOfMode(ctx, nameOf(p)); tool != "" {
			managed = append(managed, name+" by "+tool)
		} else {
			names, services = append(names, name), append(services, p.Selects...)
		}
	}
	return names, services, managed
}

// managerOfMode returns the tool that would restore the mode of a policy, or "". Errors are left to that edit.
func (b *Cluster) managerOfMode(ctx context.Context, name api.PolicyName) string {
	live, err := b.find(ctx, name)
	if err != nil || live == nil {
		return ""
	}
	lowered := live.clone()
	metav1.SetMetaDataAnnotation(&lowered.ObjectMeta, policy.WorkloadModeAnnotation, policy.AlertMode.String())
	return managedBy(edit{live, lowered})
}
