package live

import (
	"context"
	"path"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// ConditionAccepted is the condition that reports whether an object is used as written.
const ConditionAccepted = "Accepted"

// PolicyStatus is the status of a native kind. No field is omitted, so that a merge patch replaces all of them.
type PolicyStatus struct {
	ObservedGeneration int64              `json:"observedGeneration"`
	Conditions         []metav1.Condition `json:"conditions"`
	ActiveNodes        int                `json:"activeNodes"`
	Nodes              int                `json:"nodes"`
	Shadow             *ShadowCounts      `json:"shadow"`
}

// ShadowCounts counts the connections that a shadow policy has evaluated.
type ShadowCounts struct {
	Passed     uint64 `json:"passed"`
	WouldDeny  uint64 `json:"wouldDeny"`
	WouldAllow uint64 `json:"wouldAllow"`
}

// WriteStatus replaces the status of an object. It fails with a conflict if the object no longer
// has the given resource version.
func (s *Source) WriteStatus(ctx context.Context, o Reference, resourceVersion string, status PolicyStatus) error {
	metadata := map[string]string{"resourceVersion": resourceVersion}
	return s.patchStatus(ctx, o, map[string]any{"metadata": metadata, "status": status})
}

func (s *Source) patchStatus(ctx context.Context, o Reference, body map[string]any) error {
	err := s.client.Do(ctx, restclient.Request{Path: nativePath(o) + "/status", Patch: types.MergePatchType, Body: body}, nil)
	return s.noteWrite(o.Kind.String()+"/status", "patch", err)
}

// nativePath returns the path of an object of a native kind, or of their collection if it has no name.
func nativePath(o Reference) string {
	resource := resources[o.Kind]
	scope := ""
	if o.Namespace != "" {
		scope = "namespaces/" + o.Namespace
	}
	return path.Join(resource.path(resource.versions[0]), scope, string(o.Kind), o.Name)
}
