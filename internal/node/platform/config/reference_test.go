package config

import (
	"flag"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var updateDocs = flag.Bool("update", false, "write the generated parts of pages under docs/")

// TestConfigReference: docs/reference/configuration.md lists each key with its default and the comment of its field.
func TestConfigReference(t *testing.T) {
	config, cluster := Default(), defaultCluster()
	config.Node = "" // this host's
	var page strings.Builder
	for _, part := range []struct {
		file, name, prefix string
		defaults           any
	}{
		{"config.go", "Config", "", config},
		{"cluster.go", "Cluster", "cluster.", cluster},
		{"kubernetes.go", "Kubernetes", "kubernetes.", Kubernetes{}},
		{"ui.go", "UI", "ui.", UI{}},
		{"history.go", "History", "history.", Default().History},
		{"../../../../alert/sink/sink.go", "Config", "sinks[].", sink.Config{Format: sink.FormatAlert, Severity: alert.Low}},
		{"responses.go", "Response", "responses[].", Response{Severity: alert.High, For: 10 * time.Minute}},
	} {
		page.WriteString("| key | default | meaning |\n|---|---|---|\n")
		defaults := reflect.ValueOf(part.defaults)
		for _, f := range manual.Fields(t, part.file, part.name) {
			key, meaning, found := strings.Cut(strings.TrimSpace(f.Comment.Text()), ": ")
			if !found {
				t.Errorf("%s: %s.%s: want a comment of the form \"key: meaning\"", part.file, part.name, f.Names[0])
			}
			fmt.Fprintf(&page, "| `%s%s` | %s | %s |\n", part.prefix, key, defaultText(defaults.FieldByName(f.Names[0].Name)), strings.ReplaceAll(meaning, "|", "\\|"))
		}
		page.WriteString("\n")
	}
	manual.Generated(t, "../../../../docs/reference/configuration.md", "go test ./internal/node/platform/config -run TestConfigReference -update", page.String(), *updateDocs)
}

// defaultText is a default as it would be written in the file; nothing where there is none.
func defaultText(v reflect.Value) string {
	if _, mode := v.Interface().(policy.Mode); v.IsZero() && !mode && v.Kind() != reflect.Bool {
		return ""
	}
	if _, hasOwnTable := v.Interface().(History); hasOwnTable {
		return ""
	}
	text := fmt.Sprint(v.Interface())
	if d, ok := v.Interface().(time.Duration); ok {
		text = strings.Replace(strings.Replace(d.String(), "m0s", "m", 1), "h0m", "h", 1)
	}
	if o, ok := v.Interface().(OnDeny); ok {
		text = fmt.Sprint(o.Egress)
	}
	return "`" + text + "`"
}
