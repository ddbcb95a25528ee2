package live

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// readManager sets Manager, Source and Managed from the metadata of an object. It ignores writes of the status.
func (o *Object) readManager(metadata objectFields) {
	var entries []metav1.ManagedFieldsEntry
	_ = json.Unmarshal(metadata["managedFields"], &entries) // without them, the author is unknown
	var names []string
	var latest time.Time
	for _, e := range entries {
		if e.Subresource == "" && e.FieldsV1 != nil {
			o.owned += len(e.FieldsV1.GetRawBytes())
		}
		if e.Subresource != "" || e.Time == nil || e.Time.Time.Before(latest) {
			continue
		}
		if e.Time.After(latest) {
			names, latest = nil, e.Time.Time
		}
		names = append(names, e.Manager)
	}
	o.Manager, o.Managed = strings.Join(slices.Compact(names), " or "), latest
	o.Source = sourceOf(o.Manager, metadata)
}

// lastWrites has the latest version of each object that a watch has delivered with a manager, by UID.
type lastWrites map[string]lastWrite

type lastWrite struct {
	managed time.Time
	owned   int
}

// note clears the Manager of an object whose write has only removed fields. Such a write has no entry of its own, so the latest
// entry is that of an earlier write.
func (w lastWrites) note(o *Object) {
	if o.Managed.IsZero() {
		return
	}
	if last := w[o.UID]; !o.Managed.After(last.managed) && o.owned < last.owned {
		o.Manager = ""
	}
	w[o.UID] = lastWrite{o.Managed, o.owned}
}

// sourceOf names the object for which a controller wrote, by the marks that it leaves. It returns "" for other managers.
func sourceOf(manager string, metadata objectFields) string {
	var labels, annotations map[string]string
	_ = json.Unmarshal(metadata["labels"], &labels) // without them, the source is unknown
	_ = json.Unmarshal(metadata["annotations"], &annotations)
	named := func(format, name string) string {
		if name == "" {
			return ""
		}
		return fmt.Sprintf(format, name)
	}
	ofFlux := func(group string) string {
		return strings.Trim(labels[group+"/namespace"]+"/"+labels[group+"/name"], "/")
	}

	switch manager {
	case "argocd-controller", "argocd-application-controller":
		tracked, _, _ := strings.Cut(annotations["argocd.argoproj.io/tracking-id"], ":")
		return named("Application %s (Argo CD)", cmp.Or(tracked, labels["argocd.argoproj.io/instance"], labels["app.kubernetes.io/instance"]))
	case "kustomize-controller":
		return named("Kustomization %s (Flux)", ofFlux("kustomize.toolkit.fluxcd.io"))
	case "helm-controller":
		return named("HelmRelease %s (Flux)", ofFlux("helm.toolkit.fluxcd.io"))
	}
	return ""
}

// readNamespace is like readTrimmed, and also reads the field manager.
func readNamespace(decode func(into any) error) (*item, error) {
	var raw json.RawMessage
	if err := decode(&raw); err != nil {
		return nil, err
	}
	out, err := readTrimmed(Namespaces, nil, func(into any) error { return json.Unmarshal(raw, into) })
	var fields struct{ Metadata objectFields }
	if err == nil && json.Unmarshal(raw, &fields) == nil {
		out.object.readManager(fields.Metadata)
	}
	return out, err
}
