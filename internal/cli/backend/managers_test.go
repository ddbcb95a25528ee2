package backend

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestFluxKeepsModesAndAdoptsPolicies(t *testing.T) {
	c := newCluster(t)
	got := map[string]bool{}
	c.setFailure(func(r *http.Request) int {
		if r.Method != http.MethodGet && !strings.Contains(r.URL.Path, "configmaps") && r.URL.Query().Has("fieldManager") {
			got[fmt.Sprint("policy=", strings.Contains(r.URL.Path, "policies"), " ", r.URL.Query().Get("fieldManager"))] = true
		}
		return 0
	})
	c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "a", "")), Mode: "enforce"})
	c.apply(modeOfShop("enforce"))
	if want := map[string]bool{"policy=true kubectl-bulkhead": true, "policy=false bulkhead": true}; !maps.Equal(got, want) {
		t.Errorf("got the managers %v, want %v", got, want)
	}
}

// shopWithOwners returns a Namespace on which each manager has set the mode of the service with its name.
func shopWithOwners(managers ...string) string {
	var annotations, fields []string
	for _, m := range managers {
		annotations = append(annotations, "mode.bulkhead.dev/"+m+": enforce")
		fields = append(fields, fmt.Sprintf("{manager: %s, operation: Update, fieldsV1: {'f:metadata': "+
			"{'f:labels': {'f:team': {}}, 'f:annotations': {'f:mode.bulkhead.dev/%[1]s': {}}}}}", m))
	}
	return fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: a}, annotations: {%s}, managedFields: [%s]}}",
		strings.Join(annotations, ", "), strings.Join(fields, ", "))
}

// recordClaims answers each server-side apply with a status, and collects its objects.
func (c *cluster) recordClaims(status int) <-chan object {
	claims := make(chan object, 10)
	c.server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.UserAgent() != pluginAgent || r.Header.Get("Content-Type") != string(types.ApplyPatchType) {
			return false
		}
		var o object
		body, _ := io.ReadAll(r.Body)
		if err := json.Unmarshal(body, &o); err != nil || r.URL.RawQuery != "fieldManager=bulkhead" || o.ResourceVersion == "" {
			c.t.Errorf("got %s?%s with %s, want a conditional apply by bulkhead without force", r.URL.Path, r.URL.RawQuery, body)
		}
		claims <- o
		if status != http.StatusOK {
			livetest.Fail(w, status, http.StatusText(status))
		}
		return true
	})
	return claims
}

func TestModesOfEarlierReleasesAreClaimed(t *testing.T) {
	want := map[string]string{}
	for _, m := range []string{"kubectl-bulkhead", "kubectl-annotate", "bulkhead"} {
		want["mode.bulkhead.dev/"+m] = "enforce"
	}
	for name, act := range map[string]func(*cluster) []string{
		"one namespace":  func(c *cluster) []string { return c.backend.ClaimModes(t.Context(), "shop") },
		"all namespaces": func(c *cluster) []string { return c.backend.ClaimModes(t.Context(), "") },
		"a new mode":     func(c *cluster) []string { return c.apply(modeOfShop("enforce")).Warnings },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, shopWithOwners("kubectl-bulkhead", "kubectl-annotate", "bulkhead", "kubectl-client-side-apply", "kustomize-controller"))
			claims := c.recordClaims(http.StatusOK)
			if warnings := act(c); len(warnings) > 0 || len(claims) != 1 {
				t.Fatalf("got %d claims and the warnings %q, want one claim", len(claims), warnings)
			}
			if got := <-claims; !maps.Equal(got.Annotations, want) || len(got.Labels) > 0 {
				t.Errorf("got the annotations %v and the labels %v, want only %v", got.Annotations, got.Labels, want)
			}
		})
	}
}

func TestLastingModesNeedNoClaim(t *testing.T) {
	c := newCluster(t, shopWithOwners("bulkhead", "kustomize-controller"))
	claims := c.recordClaims(http.StatusOK)
	if warnings := c.backend.ClaimModes(t.Context(), "shop"); len(warnings)+len(claims) > 0 {
		t.Errorf("got %d claims and the warnings %q, want none", len(claims), warnings)
	}
}

func TestForbiddenClaimIsReported(t *testing.T) {
	c := newCluster(t, shopWithOwners("kubectl-bulkhead"))
	c.recordClaims(http.StatusForbidden)
	if got := c.backend.ClaimModes(t.Context(), "shop"); len(got) != 1 || !strings.Contains(got[0], "Flux applies the Namespace shop") {
		t.Errorf("got the warnings %q, want one about Flux", got)
	}
}
