package manual

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestSizingMatchesChart keeps the sizing guide and the chart's requests in agreement.
func TestSizingMatchesChart(t *testing.T) {
	type resources struct{ Requests struct{ CPU, Memory string } }
	var values struct {
		Resources       resources
		Holder, Cleanup struct{ Resources resources }
	}
	text, err := os.ReadFile(root + "deploy/helm/bulkhead/values.yaml")
	if err == nil {
		err = yaml.Unmarshal(text, &values)
	}
	if err != nil {
		t.Fatal(err)
	}
	daemon, guide := values.Resources.Requests, pages(t)["docs/reference/performance.md"]
	for _, want := range []string{
		fmt.Sprintf("(the chart's default) | `%s` | `%s` |", daemon.CPU, daemon.Memory),
		fmt.Sprintf("requests `%s` for the holder and `%s` for the cleanup", values.Holder.Resources.Requests.Memory, values.Cleanup.Resources.Requests.Memory),
	} {
		if !strings.Contains(guide, want) {
			t.Errorf("docs/reference/performance.md: the sizing guide lacks %q", want)
		}
	}
}
