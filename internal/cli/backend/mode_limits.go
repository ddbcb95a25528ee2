package backend

import (
	"context"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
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
		if b.limitSuffices(ctx, l, limit) {
			p.labels = slices.DeleteFunc(p.labels, func(other api.ModeLabel) bool { return other == l })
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
		mode := policytext.ModeOf(p.YAML, policy.Key(nameOf(p)))
		for _, service := range append(p.Selects, p.Namespace) {
			namespace, _, _ := strings.Cut(service, "/")
			carried[namespace] = max(carried[namespace], mode)
		}
	}
	return carried, err
}

// changesLimit reports whether an edit sets or lifts the limit of a Namespace.
func changesLimit(e edit) bool {
	return e.isUpdate() && e.before.Kind == "Namespace" &&
		e.before.Annotations[kube.ModeLimitAnnotation] != e.after.Annotations[kube.ModeLimitAnnotation]
}

// isLiveLimit reports whether an edit only sets or lifts a limit and the label that goes with it, and no other client
// has set these. A controller leaves such keys alone, because they are not in its manifest.
func isLiveLimit(e edit) bool {
	removesOwnLabel := slices.ContainsFunc(e.before.ManagedFields, func(f metav1.ManagedFieldsEntry) bool {
		return f.Manager == permanentManager && e.isUpdate() && e.after.Labels[kube.ModeLabel] == "" && gitops.OwnsChangedKey(f, e.shared())
	})
	if !changesLimit(e) && !removesOwnLabel {
		return false
	}
	for service, c := range labelChanges(e) {
		isOfService := service != "" && service != kube.ModeLimit
		if isOfService || c.after == policy.Enforce.String() {
			return false
		}
	}
	return !slices.ContainsFunc(e.before.ManagedFields, func(f metav1.ManagedFieldsEntry) bool {
		return f.Manager != permanentManager && f.Manager != fieldManager && gitops.OwnsChangedKey(f, e.shared())
	})
}

// limitSuffices reports whether a controller owns the label of a namespace, and changing only the limit and the modes of
// its services has the wanted effect: it stops the blocking, or restores the modes from before.
func (b *Cluster) limitSuffices(ctx context.Context, label, limit api.ModeLabel) bool {
	edits, err := b.namespaceEdits(ctx, []api.ModeLabel{label, limit}, nil)
	if err != nil || managedBy(edits[0]) == "" {
		return false // the edit itself reports an error
	}
	if !changesLimit(edits[0]) {
		return label.Mode == "" && len(edits[0].before.replacedModes()) > 0
	}
	declared := api.ModeLabel{Mode: edits[0].before.Labels[kube.ModeLabel]}
	return label.Mode == "" || limit.Mode != "" && stopsBlocking(declared)
}
