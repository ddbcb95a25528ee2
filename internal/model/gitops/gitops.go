// Package gitops recognizes the Kubernetes objects whose live edits Argo CD, Flux or Helm would revert. Commands refuse such
// an edit, and alerts do not advise it.
package gitops

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// LastApplied is the annotation in which a client-side apply records its manifest.
const LastApplied = "kubectl.kubernetes.io/last-applied-configuration"

// Object is a policy or a Namespace, without its status.
type Object struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              map[string]any `json:"spec,omitempty"`
}

// Edit is the change of an existing object. After is nil for a deletion.
type Edit struct{ Before, After *Object }

// Manager returns the tool that would revert the edit or conflict with it, or "".
func (e Edit) Manager() string {
	for _, c := range controllers {
		if c.reverts(e) {
			return c.describe(e.Before)
		}
	}
	return ""
}

// controller is a tool that reverts live edits, with the marks that it leaves on an object.
type controller struct {
	name     string
	keys     []string // keys of the labels or annotations by which the tool tracks an object; their value names the application
	managers []string // field managers

	ignores  func(annotations map[string]string) bool // it is told not to update the object; may be nil
	replaces func(annotations map[string]string) bool // it is told to overwrite the whole object; may be nil
}

var controllers = []controller{
	{
		name:     "Argo CD",
		keys:     []string{"argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"},
		managers: []string{"argocd-controller", "argocd-application-controller"},
		replaces: func(a map[string]string) bool {
			return strings.Contains(a["argocd.argoproj.io/sync-options"], "Replace=true")
		},
	},
	{
		name:     "Flux",
		keys:     []string{"kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name"},
		managers: []string{"kustomize-controller", "helm-controller"},
		ignores: func(a map[string]string) bool {
			apply := strings.ToLower(a["kustomize.toolkit.fluxcd.io/ssa"])
			return a["kustomize.toolkit.fluxcd.io/reconcile"] == "disabled" || apply == "ignore" || apply == "ifnotpresent"
		},
	},
	{
		name:     "Helm",
		keys:     []string{"meta.helm.sh/release-name"},
		managers: []string{"helm"},
	},
}

// application returns the name under which the tool tracks an object, or "".
func (c *controller) application(o *Object) string {
	for _, key := range c.keys {
		// The key is a label or an annotation. A tracking ID continues after the application's name and a colon.
		if name, _, _ := strings.Cut(o.Labels[key]+o.Annotations[key], ":"); name != "" {
			return name
		}
	}
	return ""
}

// describe names the tool, and the application of an object if it has one.
func (c *controller) describe(o *Object) string {
	if application := c.application(o); application != "" {
		return fmt.Sprintf("%s (%q)", c.name, application)
	}
	return c.name
}

// fields returns the tool's entries in the managed fields of an object.
func (c *controller) fields(o *Object) []metav1.ManagedFieldsEntry {
	isOthers := func(f metav1.ManagedFieldsEntry) bool { return !slices.Contains(c.managers, f.Manager) }
	return slices.DeleteFunc(slices.Clone(o.ManagedFields), isOthers)
}

// reverts reports whether the tool would revert an edit of an existing object. An edit that changes nothing stands for
// one of the spec.
//
// The tool leaves the labels and annotations alone that are not in its manifest. A spec counts as a whole, because managed
// fields omit its empty lists.
func (c *controller) reverts(e Edit) bool {
	o, isPolicy := e.Before, e.Before.Kind != "Namespace"
	fields, isTracked := c.fields(o), c.application(o) != ""
	switch {
	case !isTracked && len(fields) == 0, c.ignores != nil && c.ignores(o.Annotations):
		return false
	case isPolicy && !changesOnlyMetadata(e), c.replaces != nil && c.replaces(o.Annotations):
		return true
	case !slices.ContainsFunc(fields, func(f metav1.ManagedFieldsEntry) bool { return f.FieldsV1 != nil }):
		// Without managed fields, any key may be in the manifest. Helm's marks stay on a Namespace that it has only adopted.
		return isPolicy || isTracked && c.name != "Helm"
	}
	return slices.ContainsFunc(fields, func(f metav1.ManagedFieldsEntry) bool { return OwnsChangedKey(f, e) })
}

func changesOnlyMetadata(e Edit) bool {
	if e.After == nil || !reflect.DeepEqual(e.Before.Spec, e.After.Spec) {
		return false
	}
	before, after := maps.Clone(e.Before.Annotations), maps.Clone(e.After.Annotations)
	delete(before, LastApplied)
	delete(after, LastApplied)
	return !maps.Equal(before, after) || !maps.Equal(e.Before.Labels, e.After.Labels)
}

// OwnsKey reports whether a field manager owns a label or an annotation.
func OwnsKey(f metav1.ManagedFieldsEntry, key string) bool {
	return f.FieldsV1 != nil && bytes.Contains(f.FieldsV1.GetRawBytes(), []byte(`"f:`+key+`"`))
}

// OwnsChangedKey reports whether the manifest of a field manager has a label or annotation that an edit changes.
func OwnsChangedKey(f metav1.ManagedFieldsEntry, e Edit) bool {
	// A client-side apply records the manifest, which still has the keys that another client has overwritten since.
	var recorded Object
	if OwnsKey(f, LastApplied) {
		_ = json.Unmarshal([]byte(e.Before.Annotations[LastApplied]), &recorded) // without it, the managed fields decide
	}

	changes := func(before, after, manifest map[string]string) bool {
		keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
		return slices.ContainsFunc(keys, func(key string) bool { return before[key] != after[key] && (OwnsKey(f, key) || manifest[key] != "") })
	}
	return changes(e.Before.Labels, e.After.Labels, recorded.Labels) || changes(e.Before.Annotations, e.After.Annotations, recorded.Annotations)
}

// IsTracked reports whether any tool applies an object.
func IsTracked(o *Object) bool { return Applier(o) != "" }

// Applier returns the tool that applies an object, or "".
func Applier(o *Object) string {
	for _, c := range controllers {
		if c.application(o) != "" || len(c.fields(o)) > 0 {
			return c.describe(o)
		}
	}
	return ""
}

// Replacer returns the tool that is told to overwrite the whole object at its next sync, or "".
func Replacer(o *Object) string {
	for _, c := range controllers {
		if c.replaces != nil && c.replaces(o.Annotations) {
			return c.name
		}
	}
	return ""
}
