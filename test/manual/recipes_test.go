package manual

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	daemonconfig "github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file tests the recipes that are not policies, and so have no PolicyTest.

// TestRecipeExemptsFromEnforcement resolves modes as a daemon does, under a policy that enforces all namespaces.
func TestRecipeExemptsFromEnforcement(t *testing.T) {
	var namespace corev1.Namespace
	if err := yaml.UnmarshalStrict([]byte(readExample(t, recipeFiles+"exempt-from-enforcement.yaml")), &namespace); err != nil {
		t.Fatal(err)
	}
	declared := map[string]policy.Mode{}
	for key, value := range kube.ModeLabels(namespace.Labels, namespace.Annotations) {
		mode, err := policy.ParseMode(value)
		if err != nil {
			t.Fatal(err)
		}
		declared[key] = mode
	}

	list, err := policy.Parse("enforce.yaml", []byte(`apiVersion: bulkhead.dev/v1alpha1
kind: GlobalPolicy
metadata: {name: enforce, annotations: {bulkhead.dev/workload-mode: enforce}}
spec: {namespaceSelector: {}, policyTypes: [Ingress]}`))
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}

	for _, defaultMode := range []policy.Mode{policy.Learn, policy.Enforce} {
		modes := state.NewModes(state.Config{Default: defaultMode}, nil).UnderSet(set).WithLabels(namespace.Name, declared)
		for name, want := range map[string]policy.Mode{"staging": policy.AlertMode, "shop": policy.Enforce} {
			if got := modes.Of(identity.Service{Namespace: name, Name: "web"}); got != want {
				t.Errorf("default mode %s: %s/web is in mode %s, want %s", defaultMode, name, got, want)
			}
		}
	}
}

func TestRecipeSlackOnHost(t *testing.T) {
	const urlFile = "/etc/bulkhead/slack-url"
	out := sendToSlack(t, readExample(t, recipeFiles+"slack-host.yaml"), urlFile)
	if !strings.Contains(readExample(t, recipesGuide), "$ bulkheadd test-sinks\n"+out+"```") {
		t.Errorf("%s lacks the output:\n%s", recipesGuide, out)
	}
}

// TestRecipeSlackInChart follows the URL from the Secret that the guide creates to the file that the daemon reads.
func TestRecipeSlackInChart(t *testing.T) {
	page := readExample(t, recipesGuide)
	secret := regexp.MustCompile(`create secret generic (\S+) --from-file=(\w+)=`).FindStringSubmatch(page)
	if secret == nil {
		t.Fatalf("%s creates no Secret", recipesGuide)
	}
	name, key := secret[1], secret[2]

	values := readChartValues(t, recipeFiles+"slack-values.yaml")
	if len(values.ExtraVolumes) != 1 || len(values.ExtraVolumeMounts) != 1 {
		t.Fatalf("got %+v, want one volume and one mount", values)
	}
	volume, mount := values.ExtraVolumes[0], values.ExtraVolumeMounts[0]
	if volume.Secret == nil || volume.Secret.SecretName != name || mount.Name != volume.Name {
		t.Fatalf("the values do not mount the Secret %s: %+v", name, values)
	}

	out := sendToSlack(t, string(values.Config), mount.MountPath+"/"+key)
	if result, _, _ := strings.Cut(out, "\n"); !strings.Contains(page, "`"+result+"`") {
		t.Errorf("%s lacks the output %q", recipesGuide, result)
	}
}

// TestRecipeAmbientValues verifies that the values make the addresses that the guide names count as the node.
func TestRecipeAmbientValues(t *testing.T) {
	cfg, err := daemonconfig.Parse("config", readChartValues(t, istioFiles+"ambient-values.yaml").Config)
	if err != nil || len(cfg.NodeSources) != 1 {
		t.Fatalf("got the sources %v and the error %v, want one source", cfg.NodeSources, err)
	}
	for _, addr := range cfg.NodeSources[0].Addrs() {
		if !strings.Contains(readExample(t, istioGuide), "`"+addr.String()+"`") {
			t.Errorf("%s does not name %s", istioGuide, addr)
		}
	}
}

// exampleValues has the values of the chart that the recipes set.
type exampleValues struct {
	Config            json.RawMessage      `json:"config"`
	ExtraVolumes      []corev1.Volume      `json:"extraVolumes"`
	ExtraVolumeMounts []corev1.VolumeMount `json:"extraVolumeMounts"`
}

// readChartValues reads a file of values, and validates it against the chart's schema, as Helm does.
func readChartValues(t *testing.T, file string) (values exampleValues) {
	t.Helper()
	var schema jsonschema.Schema
	if err := json.Unmarshal([]byte(readExample(t, "deploy/helm/bulkhead/values.schema.json")), &schema); err != nil {
		t.Fatal(err)
	}
	resolved, err := schema.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}

	data := []byte(readExample(t, file))
	var untyped map[string]any
	if err := yaml.Unmarshal(data, &untyped); err != nil {
		t.Fatal(err)
	}
	if err := resolved.Validate(untyped); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	if err := yaml.UnmarshalStrict(data, &values); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return values
}

// sendToSlack runs "bulkheadd test-sinks" with a configuration whose sink reads its URL from urlFile, and returns the
// output. A server on loopback stands in for Slack, and must receive the message that the guide shows.
func sendToSlack(t *testing.T, configuration, urlFile string) string {
	t.Helper()
	messages := make(chan string, 1)
	slack := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct{ Text string }
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			t.Error(err)
		}
		messages <- message.Text
	}))
	defer slack.Close()

	cfg, err := daemonconfig.Parse("config", []byte(configuration))
	if err != nil || len(cfg.Sinks) != 1 || cfg.Sinks[0].URL != "file://"+urlFile {
		t.Fatalf("got the sinks %+v and the error %v, want one sink that reads %s", cfg.Sinks, err, urlFile)
	}
	dir := t.TempDir()
	localFile := filepath.Join(dir, "url")
	writeExample(t, localFile, slack.URL+"\n")
	writeExample(t, filepath.Join(dir, "bulkheadd.yaml"), strings.Replace(configuration, urlFile, localFile, 1))

	t.Setenv("BULKHEAD_NODE", "node-1")
	out, code := runProgram(t, dir, "bulkheadd test-sinks --config bulkheadd.yaml")
	if code != 0 || len(messages) == 0 {
		t.Fatalf("got exit code %d and %d messages:\n%s", code, len(messages), out)
	}
	if message := <-messages; !strings.Contains(readExample(t, recipesGuide), "```text\n"+message+"\n```") {
		t.Errorf("%s lacks the message:\n%s", recipesGuide, message)
	}
	return strings.Replace(out, localFile, urlFile, 1)
}
