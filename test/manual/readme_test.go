package manual

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// TestReadmeFigures verifies that each figure of the README follows from the page or file that is its source.
func TestReadmeFigures(t *testing.T) {
	const (
		performance = "docs/reference/performance.md"
		values      = "deploy/helm/bulkhead/values.yaml"
	)

	connection := number(t, figure(t, performance, `\| CPU per new TCP connection, relative to no engine \| ([\d.]+) \|`))
	ratio := func(pairs string) string {
		return figure(t, performance, `\| Bulkhead, `+pairs+` allowed pairs \| ([\d.]+) \|`)
	}
	if few, many := ratio("10"), ratio("100,000"); few != many {
		t.Errorf("the ratio is %s with 10 peers and %s with 100,000; the README says that they are the same", few, many)
	}

	// Both pods of a node have a cleanup container.
	memory := number(t, figure(t, values, `(?m)^resources:\n.*memory: (\d+)Mi`))
	for _, container := range []string{"install", "holder", "cleanup", "cleanup"} {
		memory += number(t, figure(t, values, `(?m)^`+container+`:\n.*\n.*memory: (\d+)Mi`))
	}

	var learned float64
	shops := strings.Split(figure(t, "docs/reference/learning.md", `\| calls learned, of those with traffic \| (.*) \|`), " | ")
	for _, shop := range shops {
		got, all, _ := strings.Cut(shop, " of ")
		if got != all {
			t.Errorf("a shop learned %s calls; the README says that all were learned", shop)
		}
		learned += number(t, got)
	}
	if len(shops) != 6 {
		t.Errorf("the reference has %d shops; the README says six", len(shops))
	}

	readme := pages(t)["README.md"]
	for _, want := range []string{
		"version " + figure(t, "internal/version/VERSION", `^v(\d+\.\d+)`) + ",",
		"Go " + figure(t, "go.mod", `(?m)^go (\d+\.\d+)`) + " or newer",
		"Linux " + figure(t, "docs/reference/kernels.md", `SO_NETNS_COOKIE, Linux ([\d.]+)`) + " or newer",
		"Kubernetes " + figure(t, "deploy/helm/bulkhead/Chart.yaml", `kubeVersion: ">=(\d+\.\d+)`) + " or newer",
		"[" + figure(t, "docs/contributing/lab.md", `all (\d+) specs pass`) + " specs]",
		fmt.Sprintf("[%.0f %% more CPU", 100*connection-100),
		fmt.Sprintf("Plan for %.0f MiB", memory),
		"up to " + figure(t, performance, `up to ([\d,]+) pods.*the chart's default`) + " pods",
		fmt.Sprintf("all %.0f calls", learned),
		"six simulated shops",
	} {
		if !strings.Contains(readme, want) {
			t.Errorf("README.md lacks %q", want)
		}
	}
}

// figure returns the first group of a pattern in a file of the repository.
func figure(t *testing.T, file, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(root + file)
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(pattern).FindSubmatch(text)
	if m == nil {
		t.Fatalf("%s has no match for %s", file, pattern)
	}
	return string(m[1])
}

func number(t *testing.T, text string) float64 {
	t.Helper()
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
