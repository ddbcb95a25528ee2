package manual

import (
	"os"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

// TestChartReference checks that the manual has the chart's values, with their defaults and comments.
func TestChartReference(t *testing.T) {
	values, err := os.ReadFile(root + "deploy/helm/bulkhead/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	const command = "go test ./test/manual -run TestChartReference -update"
	manual.Generated(t, root+"docs/reference/chart.md", command, "```yaml\n"+string(values)+"```\n", *update)
}
