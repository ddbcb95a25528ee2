package kubewrite

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// controllers are the GitOps tools that would revert a live edit, with the marks that they leave on an object.
var controllers = []struct {
	name     string
	keys     []string // of labels or annotations; the value names the application
	managers []string
}{
	{"Argo CD", []string{"argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"}, []string{"argocd-controller", "argocd-application-controller"}},
	{"Flux", []string{"kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name"}, []string{"kustomize-controller"}},
}

// managedBy returns the GitOps tool that manages an object, or "".
func managedBy(o *object) string {
	for _, c := range controllers {
		for _, key := range c.keys {
			if application, _, _ := strings.Cut(o.Labels[key]+o.Annotations[key], ":"); application != "" {
				return fmt.Sprintf("%s (%q)", c.name, application)
			}
		}
		if slices.ContainsFunc(o.ManagedFields, func(f metav1.ManagedFieldsEntry) bool { return slices.Contains(c.managers, f.Manager) }) {
			return c.name
		}
	}
	return ""
}

// checkManaged returns an error with the edits as patches if a GitOps tool manages any of their objects.
func checkManaged(edits []edit) error {
	i := slices.IndexFunc(edits, func(e edit) bool { return e.before != nil && managedBy(e.before) != "" })
	if i < 0 {
		return nil
	}
	var patches []string
	for _, e := range edits {
		text, err := e.patch()
		if err != nil {
			return err
		}
		patches = append(patches, text)
	}
	refusal := api.Errorf(api.Conflict, "%s is managed by %s, which would revert a live edit; nothing was changed; commit the patch to your repository",
		edits[i].before, managedBy(edits[i].before))
	refusal.Patch = strings.Join(patches, "---\n")
	return refusal
}

// patch returns the edit as a Kustomize patch, or as a manifest if it creates the object.
func (e edit) patch() (string, error) {
	if e.before == nil {
		data, err := yaml.Marshal(e.after.manifest())
		return "# New object: add it to your manifests.\n" + string(data), err
	}
	fields := map[string]any{"$patch": "delete"}
	if e.after != nil {
		var err error
		if fields, err = mergePatch(e.before.manifest(), e.after.manifest()); err != nil {
			return "", err
		}
	}
	meta, _ := fields["metadata"].(map[string]any)
	if meta == nil {
		meta = map[string]any{}
	}
	if meta["name"] = e.before.Name; e.before.Namespace != "" {
		meta["namespace"] = e.before.Namespace
	}
	fields["apiVersion"], fields["kind"], fields["metadata"] = e.before.APIVersion, e.before.Kind, meta
	data, err := yaml.Marshal(fields)
	return string(data), err
}

// mergePatch returns the JSON merge patch (RFC 7386) that turns one object into another.
func mergePatch(from, to *object) (patch map[string]any, err error) {
	var texts [2][]byte
	for i, o := range []*object{from, to} {
		// With the maps always present, the patch removes single keys and never a whole map.
		meta := map[string]any{"labels": orEmpty(o.Labels), "annotations": orEmpty(o.Annotations)}
		if texts[i], err = json.Marshal(map[string]any{"metadata": meta, "spec": o.Spec}); err != nil {
			return nil, err
		}
	}
	data, err := jsonpatch.CreateMergePatch(texts[0], texts[1])
	if err != nil {
		return nil, err
	}
	return patch, json.Unmarshal(data, &patch)
}

func orEmpty(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
