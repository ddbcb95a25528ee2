package backend

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// Whenever Flux applies an object, it takes over the fields of all managers whose names begin with "kubectl", and removes
// those that its manifest lacks. It keeps the fields of other managers.
//
// Source: kustomize-controller, KustomizationReconciler.apply; fluxcd/pkg, ssa.PatchReplaceFieldsManagers.
const (
	// fieldManager writes the policies that no controller applies. A file that adopts one must replace all of its rules.
	fieldManager = policyhistory.PluginManager
	// permanentManager writes what has to stay although no manifest has it.
	permanentManager = policyhistory.PermanentManager
)

// managerOf returns the field manager for an edit.
func managerOf(e edit) string {
	if !e.isOfPolicy() || e.isUpdate() && gitops.IsTracked(e.shared().Before) {
		return permanentManager
	}
	return fieldManager
}

// byHand has the managers of the modes that earlier releases and plain kubectl commands have set. Those of "kubectl apply"
// are absent, because such a mode belongs to a manifest, and has to end with its line there.
var byHand = []string{fieldManager, "kubectl-label", "kubectl-annotate"}

// ClaimModes makes Flux keep the modes and quarantines that were set by hand on a Namespace, or on all if the name is
// empty. It changes no value, and returns a warning for each Namespace that stays at risk.
func (b *Cluster) ClaimModes(ctx context.Context, namespace string) (warnings []string) {
	var list []*object
	if namespace == "" {
		list, _ = b.list(ctx, namespaceObject("")) // a user who cannot read them does not hand them to Flux
	} else if live, err := b.get(ctx, namespaceObject(namespace)); err == nil && live != nil {
		list = append(list, live)
	}

	for _, live := range list {
		if !needsClaim(live) {
			continue
		}
		// An update would own only the values that it changes. An apply shares the others with their manager.
		claim := keysOwnedBy(live, append(byHand, permanentManager)...)
		claim.ResourceVersion = live.ResourceVersion
		r := restclient.Request{Path: live.path(), Query: url.Values{"fieldManager": {permanentManager}}, Patch: types.ApplyPatchType, Body: claim}
		if err := b.kube.Do(ctx, r, nil); err != nil {
			warnings = append(warnings, fmt.Sprintf("if Flux applies the Namespace %s, it removes the modes there: %v; "+
				"repeat this command as a user who may patch it", live.Name, err))
		}
	}
	return warnings
}

// claimEdited is [Cluster.ClaimModes] for the Namespaces among some edits.
func (b *Cluster) claimEdited(ctx context.Context, edits []edit) (warnings []string) {
	for _, e := range edits {
		if !e.isOfPolicy() && needsClaim(e.before) {
			warnings = append(warnings, b.ClaimModes(ctx, e.before.Name)...)
		}
	}
	return warnings
}

// needsClaim reports whether a Namespace has a mode or a quarantine that was set by hand, and that Flux would remove.
func needsClaim(o *object) bool {
	return !sameContent(keysOwnedBy(o, append(byHand, permanentManager)...), keysOwnedBy(o, permanentManager))
}

// keysOwnedBy returns a Namespace with only the modes and quarantines that one of some managers owns.
func keysOwnedBy(o *object, managers ...string) *object {
	isOthers := func(key, _ string) bool {
		isOurs := key == kube.ModeLabel || key == kube.ModeLimitAnnotation || key == kube.QuarantineAnnotation ||
			strings.HasPrefix(key, kube.ModeAnnotationPrefix) || strings.HasPrefix(key, replacedPrefix)
		return !isOurs || !slices.ContainsFunc(o.ManagedFields, func(f metav1.ManagedFieldsEntry) bool {
			return slices.Contains(managers, f.Manager) && gitops.OwnsKey(f, key)
		})
	}
	out := namespaceObject(o.Name)
	out.Labels, out.Annotations = maps.Clone(o.Labels), maps.Clone(o.Annotations)
	maps.DeleteFunc(out.Labels, isOthers)
	maps.DeleteFunc(out.Annotations, isOthers)
	return out
}
