package manual

import (
	"os"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// argoObject has the fields of an Application, or of the Secret of a repository.
type argoObject struct {
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	StringData map[string]string
	Spec       struct {
		Source     struct{ RepoURL, Chart string }
		SyncPolicy struct{ Retry struct{ Refresh bool } }
	}
}

// Argo CD takes the address of a chart for an HTTP repository unless a Secret enables OCI, and it retries a failed commit
// instead of the next one unless it is told to refresh.
func TestArgoCDExample(t *testing.T) {
	text, err := os.ReadFile("../../deploy/gitops/argocd.yaml")
	if err != nil {
		t.Fatal(err)
	}

	registries := map[string]bool{}
	charts := 0
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		var o argoObject
		if err := yaml.Unmarshal([]byte(document), &o); err != nil {
			t.Fatal(err)
		}
		switch {
		case o.Metadata.Labels["argocd.argoproj.io/secret-type"] == "repository":
			registries[o.StringData["url"]] = o.StringData["enableOCI"] == "true"
		case o.Spec.Source.Chart != "":
			charts++
			if !registries[o.Spec.Source.RepoURL] {
				t.Errorf("%s: no earlier Secret enables OCI for %s", o.Metadata.Name, o.Spec.Source.RepoURL)
			}
		case !o.Spec.SyncPolicy.Retry.Refresh:
			t.Errorf("%s: its retries do not refresh, so an invalid policy delays its own fix", o.Metadata.Name)
		}
	}
	if charts != 1 {
		t.Errorf("got %d Applications with a chart, want 1", charts)
	}
}
