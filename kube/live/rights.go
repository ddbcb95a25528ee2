package live

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// permissions records the write permissions that the API server has refused, by resource.
type permissions struct {
	mu      sync.Mutex
	missing map[string]string
	checked time.Time // when the missing ones were last checked
}

// permissionsEvery is the interval at which missing permissions are checked again, because the next write may not happen for
// a long time.
const permissionsEvery = 15 * time.Second

// CheckRights checks whether missing write permissions have since been granted. It does nothing if the last check was
// less than permissionsEvery ago.
func (s *Source) CheckRights(ctx context.Context) {
	s.writes.mu.Lock()
	missing := slices.Sorted(maps.Keys(s.writes.missing))
	due := len(missing) > 0 && time.Since(s.writes.checked) >= permissionsEvery
	if due {
		s.writes.checked = time.Now()
	}
	s.writes.mu.Unlock()
	if !due {
		return
	}
	for _, resource := range missing {
		if s.mayWrite(ctx, resource) {
			_ = s.noteWrite(resource, "", nil) // recording a success removes the resource from the missing ones
			s.log.Info("Kubernetes API refuses no more", "kind", resource)
		}
	}
}

// mayWrite reports whether the daemon may patch a resource, such as "events" or "policies.bulkhead.dev/status".
func (s *Source) mayWrite(ctx context.Context, name string) bool {
	qualified, subresource, _ := strings.Cut(name, "/")
	resource, group, _ := strings.Cut(qualified, ".")
	attributes := map[string]string{"group": group, "resource": resource, "subresource": subresource, "verb": "patch"}
	review := map[string]any{
		"apiVersion": "authorization.k8s.io/v1",
		"kind":       "SelfSubjectAccessReview",
		"spec":       map[string]any{"resourceAttributes": attributes},
	}
	var response struct{ Status struct{ Allowed bool } }
	r := restclient.Request{Method: http.MethodPost, Path: "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", Body: review}
	return s.client.Do(ctx, r, &response) == nil && response.Status.Allowed
}

// noteResult records the result of a write. It returns a message if a permission is newly missing.
func (r *permissions) noteResult(resource, verbs string, err error) (lost string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		delete(r.missing, resource)
	case apierrors.IsForbidden(err) && !apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		if r.missing == nil {
			r.missing = map[string]string{}
		}
		if r.missing[resource] == "" {
			lost = missingPermission(resource, verbs, err)
			r.missing[resource] = lost
		}
	}
	return lost
}

func (r *permissions) list() (out []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, resource := range slices.Sorted(maps.Keys(r.missing)) {
		out = append(out, r.missing[resource])
	}
	return out
}

func missingPermission(resource, verbs string, err error) string {
	return fmt.Sprintf("%s: the permission to %s them is missing (%s)", resource, verbs, errorText(err))
}
