package folder

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestOnlyNewFilesAreOrdered also verifies that generating again takes the annotations for no manual edit.
func TestOnlyNewFilesAreOrdered(t *testing.T) {
	const mode = "  annotations:\n    bulkhead.dev/workload-mode: alert\n"
	for _, annotations := range []string{"", mode} {
		dir := t.TempDir()
		generate := func(name, annotations, port string) (label string, p *policy.Policy) {
			t.Helper()
			text := "# generated\napiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata:\n  name: " + name + "\n  namespace: shop\n" + annotations +
				"spec:\n  podSelector: {}\n  ingress:\n  - ports:\n    - port: " + port + " # seen\n"
			key, path := policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: name}, filepath.Join(dir, name+".yaml")
			var out strings.Builder
			if err := WriteGenerated(&out, path, name, &key, []byte(text)); err != nil {
				t.Fatal(err)
			}
			written, err := os.ReadFile(path)
			if err != nil || !strings.Contains(string(written), "# generated") || !strings.Contains(string(written), port+" # seen") {
				t.Fatalf("got %s and %v, want the port %s and all comments", written, err, port)
			}
			label, _, _ = strings.Cut(out.String(), "  ")
			return label, find(written, key)
		}

		generate("old", annotations, "80")
		before := NewSnapshot(dir)
		generate("new", annotations, "80")
		if err := before.OrderNewFiles(); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"old", "new"} {
			for _, step := range [][3]string{{annotations, "80", "unchanged"}, {"", "80", "unchanged"}, {"", "81", "changed"}, {annotations, "81", "unchanged"}} {
				label, p := generate(name, step[0], step[1])
				if isNew := name == "new"; isNew && label != step[2] || syncorder.IsGenerated(p.Annotations) != isNew {
					t.Errorf("%s, %q: got %q with %v", name, step, label, p.Annotations)
				}
			}
		}
	}
}
