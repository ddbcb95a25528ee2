package policycmd

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/migrate"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// convertForeign converts the policies of other engines in the files.
func convertForeign(files []api.File, options migrate.Options) []migrate.Result {
	c := migrate.New(options)
	for _, f := range files {
		_ = c.Add(f.Name, []byte(f.Data)) // package offline reports the same syntax errors
	}
	return c.Convert()
}

// groupsFirst orders address groups before the policies, so that kubectl creates no policy whose group is missing.
func groupsFirst(a, b policy.Policy) int {
	return ordered.CompareBool(a.Kind != policy.KindAddressGroup, b.Kind != policy.KindAddressGroup)
}

// parsePods parses values of the form NAMESPACE/SELECTOR.
func parsePods(values []string) ([]policy.Peer, error) {
	var out []policy.Peer
	for _, text := range values {
		namespace, selector, _ := strings.Cut(text, "/")
		pods, err := metav1.ParseToLabelSelector(selector)
		hasValue := strings.Contains(selector, "=") && !strings.Contains(selector, "!=") // a negation selects all other pods
		if err != nil || namespace == "" || !hasValue {
			return nil, fmt.Errorf("%q: want NAMESPACE/KEY=VALUE, such as gateway/app=envoy", text)
		}
		namespaces := &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}}
		out = append(out, policy.Peer{PodSelector: pods, NamespaceSelector: namespaces})
	}
	return out, nil
}

// summarize returns text such as "3 exact, 1 stricter", and the worst status.
func summarize(results []migrate.Result) (text string, worst migrate.Status) {
	var counts [migrate.Invalid + 1]int
	for _, r := range results {
		counts[r.Status]++
	}
	var parts []string
	for status, n := range counts {
		if n > 0 {
			worst = migrate.Status(status)
			parts = append(parts, fmt.Sprintf("%d %s", n, worst))
		}
	}
	return strings.Join(parts, ", "), worst
}
