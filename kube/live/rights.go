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

	"github.com/bulkhead-firewall/bulkhead/internal/kuberest"
)

// rights are those that the API server refused when something was written, by resource.
type rights struct {
	mu      sync.Mutex
	missing map[string]string
	asked   time.Time // whether they are there again
}

// rightsEvery is how often it is asked whether a missing right to write was given: there may be nothing to write for long.
const rightsEvery = 15 * time.Second

// CheckRights asks for those that are missing, if it is time to.
func (s *Source) CheckRights(ctx context.Context) {
	s.writes.mu.Lock()
	missing := slices.Sorted(maps.Keys(s.writes.missing))
	due := len(missing) > 0 && time.Since(s.writes.asked) >= rightsEvery
	if due {
		s.writes.asked = time.Now()
	}
	s.writes.mu.Unlock()
	for _, of := range missing {
		if due && s.mayWrite(ctx, of) {
			_ = s.wrote(of, "", nil)
			s.log.Info("Kubernetes API refuses no more", "kind", of)
		}
	}
}

// mayWrite reports whether the daemon may patch a resource, such as "events" or "policies.bulkhead.dev/status".
func (s *Source) mayWrite(ctx context.Context, of string) bool {
	of, part, _ := strings.Cut(of, "/")
	resource, group, _ := strings.Cut(of, ".")
	review := map[string]any{"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "spec": map[string]any{
		"resourceAttributes": map[string]string{"group": group, "resource": resource, "subresource": part, "verb": "patch"}}}
	var response struct{ Status struct{ Allowed bool } }
	r := kuberest.Request{Method: http.MethodPost, Path: "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", Body: review}
	return s.client.Do(ctx, r, &response) == nil && response.Status.Allowed
}

// told takes note of how a request to write ended, and says whether a right is missing since then.
func (r *rights) told(resource, verbs string, err error) (lost string) {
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
			lost = missingRight(resource, verbs, err)
			r.missing[resource] = lost
		}
	}
	return lost
}

func (r *rights) list() (out []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, resource := range slices.Sorted(maps.Keys(r.missing)) {
		out = append(out, r.missing[resource])
	}
	return out
}

func missingRight(resource, verbs string, err error) string {
	return fmt.Sprintf("%s: the permission to %s them is missing (%s)", resource, verbs, plain(err))
}
