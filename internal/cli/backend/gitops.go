package backend

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// managedBy returns the tool that would revert an edit or conflict with it, or "".
func managedBy(e edit) string {
	if e.before == nil || isLiveLimit(e) {
		return ""
	}
	return e.shared().Manager()
}

// checkManaged returns an error with the edits as patches if another tool manages any of their objects.
func checkManaged(edits []edit) error {
	i := slices.IndexFunc(edits, func(e edit) bool { return managedBy(e) != "" })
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
	refusal := api.Errorf(api.Conflict,
		"%s is managed by %s, which would revert a live edit; nothing was changed; commit the patch to your repository%s",
		edits[i].before, managedBy(edits[i]), retirementHint(edits[i].before))
	if edits[i].isOfPolicy() {
		refusal.Message += "; to change a single call now, use kubectl bulkhead allow or deny"
	}
	refusal.Patch = strings.Join(patches, "---\n")
	return refusal
}

// removeMarks is a merge patch that removes the marks of Argo CD and Flux. A list with one empty entry resets the managers.
const removeMarks = `{"metadata":{"managedFields":[{}],"annotations":{"argocd.argoproj.io/tracking-id":null},` +
	`"labels":{"app.kubernetes.io/instance":null,"argocd.argoproj.io/instance":null,` +
	`"kustomize.toolkit.fluxcd.io/name":null,"kustomize.toolkit.fluxcd.io/namespace":null}}}`

// retirementHint continues the refusal for a Namespace that is protected against pruning. Such a Namespace keeps the
// marks of its controller when its file is removed, and only the user knows whether that has happened.
func retirementHint(o *object) string {
	outlivesFile := strings.Contains(o.Annotations["argocd.argoproj.io/sync-options"], "Prune=false") ||
		o.Annotations["kustomize.toolkit.fluxcd.io/prune"] == "disabled"
	if o.Kind != "Namespace" || !outlivesFile {
		return ""
	}
	return "; if that no longer has this Namespace, remove the controller's marks and try again: " +
		"kubectl patch namespace " + o.Name + " --type=merge -p '" + removeMarks + "'"
}

const namespaceHint = "# Merge this into your manifest of the Namespace. Do not add it as a second one.\n"

// patchHint precedes the patch of a policy, which looks like a manifest that selects every pod.
const patchHint = "# A patch, not a whole policy: replace these fields, remove those that are null, and keep all others.\n"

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
	meta["name"] = e.before.Name
	if e.before.Namespace != "" {
		meta["namespace"] = e.before.Namespace
	}
	fields["apiVersion"] = e.before.APIVersion
	fields["kind"] = e.before.Kind
	fields["metadata"] = meta
	data, err := yaml.Marshal(fields)
	if e.before.Kind == "Namespace" {
		return namespaceHint + string(data), err
	}
	if e.after != nil {
		return patchHint + string(data), err
	}
	return string(data), err
}

// mergePatch returns the JSON merge patch (RFC 7386) that turns one object into another.
func mergePatch(from, to *object) (map[string]any, error) {
	original, err := patchableJSON(from)
	if err != nil {
		return nil, err
	}
	modified, err := patchableJSON(to)
	if err != nil {
		return nil, err
	}
	data, err := jsonpatch.CreateMergePatch(original, modified)
	if err != nil {
		return nil, err
	}
	var patch map[string]any
	err = json.Unmarshal(data, &patch)
	return patch, err
}

// patchableJSON encodes the fields that an edit can change. The maps are always present, so that a patch removes single
// keys and never a whole map.
func patchableJSON(o *object) ([]byte, error) {
	meta := map[string]any{"labels": orEmpty(o.Labels), "annotations": orEmpty(o.Annotations)}
	return json.Marshal(map[string]any{"metadata": meta, "spec": o.Spec})
}

func orEmpty(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// IsManaged reports whether another tool would revert an edit of a policy. Errors are left to that edit.
func (b *Cluster) IsManaged(ctx context.Context, name api.PolicyName) bool {
	live, err := b.find(ctx, name)
	return err == nil && managedBy(edit{live, live}) != ""
}

// ManagerOf returns the tool that would revert a new mode of a Namespace, or "". Errors are left to that edit.
func (b *Cluster) ManagerOf(ctx context.Context, label api.ModeLabel) string {
	edits, err := b.namespaceEdits(ctx, []api.ModeLabel{label}, nil)
	if err != nil || len(labelChanges(edits[0])) == 0 {
		return ""
	}
	return managedBy(edits[0])
}
