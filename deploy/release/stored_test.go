//go:build e2e

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestServerStoresEveryField verifies that the API server drops and rewrites nothing that we render. A GitOps controller
// would find such an object out of sync forever.
func TestServerStoresEveryField(t *testing.T) {
	options := maps.Clone(everything)
	options["metrics"] = map[string]any{} // the cluster lacks the kind ServiceMonitor
	options["distribution"], options["startupTaint"] = "gke", "bulkhead.dev/not-ready"
	options["host"] = map[string]any{"crio": "/run/crio"}
	base, err := os.ReadFile(baseFile)
	if err != nil {
		t.Fatal(err)
	}
	chart, err := render(loadChart(t), options, kubeVersion)
	if err != nil {
		t.Fatal(err)
	}

	// The plain manifests are the chart with its defaults.
	for name, text := range map[string]string{"plain manifests": string(base), "chart": chart} {
		text = strings.ReplaceAll(text, "namespace: "+Namespace, "namespace: default") // a dry run creates no namespace
		out := kubectl(text, "apply", "--server-side", "--force-conflicts", "--dry-run=server", "-o", "json", "-f", "-")
		var stored struct{ Items []any }
		_, list, _ := strings.Cut("\n"+out, "\n{") // after any warnings
		if err := json.NewDecoder(strings.NewReader("{" + list)).Decode(&stored); err != nil {
			t.Fatalf("%s: %v in %s", name, err, out)
		}

		var wanted []any
		for document := range strings.SplitSeq(text, "\n---\n") {
			var o map[string]any
			if err := yaml.Unmarshal([]byte(document+"\n"), &o); err != nil {
				t.Fatal(err)
			} else if o != nil {
				wanted = append(wanted, o)
			}
		}
		if len(wanted) == 0 || len(wanted) != len(stored.Items) {
			t.Fatalf("%s: the server accepts %d of %d objects: %.2000s", name, len(stored.Items), len(wanted), out)
		}
		for i, o := range wanted {
			head := o.(map[string]any)
			for _, field := range lostFields(o, stored.Items[i], "") {
				t.Errorf("%s: %s %s: %s", name, head["kind"], head["metadata"].(map[string]any)["name"], field)
			}
		}
	}
}

// lostFields lists the values of wanted that stored lacks. It may have further keys.
func lostFields(wanted, stored any, path string) (out []string) {
	fields, isMap := wanted.(map[string]any)
	items, isList := wanted.([]any)
	storedFields, _ := stored.(map[string]any)
	storedItems, _ := stored.([]any)
	switch {
	case isMap && storedFields != nil:
		for key, value := range fields {
			out = append(out, lostFields(value, storedFields[key], path+"."+key)...)
		}
	case isList && storedItems != nil && len(items) == len(storedItems):
		for i, item := range items {
			out = append(out, lostFields(item, storedItems[i], fmt.Sprintf("%s[%d]", path, i))...)
		}
	case !reflect.DeepEqual(wanted, stored):
		out = append(out, fmt.Sprintf("%s is %#v, but is stored as %#v", path, wanted, stored))
	}
	return out
}
