package changecmd

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var policyFormats = []string{"native", "kubernetes"}

// generateOptions are the flags of `policy generate`.
type generateOptions struct {
	namespace, service, format, dir, evidence string
	openSilent, observedOnly                  bool
}

func (a *app) policyGenerate() *cobra.Command {
	var g generateOptions
	cmd := &cobra.Command{
		Use:   "generate",
		Short: "Generate least-privilege policies from recorded connections",
		Long: `Generate least-privilege policies from recorded connections. A service with no observed egress has all egress
denied, and likewise for ingress. The final summary lists these services and how long they were observed.
Use --open-silent to leave such directions unrestricted.

--with-evidence also generates tests for "bulkhead policy test". They expect observed connections to be
allowed and others to be denied, so they catch edits that block or open traffic. With --out, the tests are
written to FOLDER/tests/evidence.yaml (or to --with-evidence=FILE), and the current workloads to
inventory.json in the same directory. Without --out, the tests are printed after the policies.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.generate(cmd, &g) },
	}
	f := cmd.Flags()
	f.StringVar(&g.service, "service", "", "only this service")
	f.StringVar(&g.format, "format", "native", "native, or kubernetes for networking.k8s.io/v1 NetworkPolicy")
	f.BoolVar(&g.openSilent, "open-silent", false, "do not restrict a direction in which a service had no traffic")
	f.BoolVar(&g.observedOnly, "observed-only", false, "omit inferred rules: between members of a stateful set, for port ranges, and for future release tracks")
	f.StringVar(&g.dir, "out", "", "write one file per policy to this directory (default: stdout)")
	f.StringVar(&g.evidence, "with-evidence", "", "also generate policy tests from the observed traffic")
	f.Lookup("with-evidence").NoOptDefVal = besidePolicies
	cli.Complete(cmd, "format", policyFormats...)
	a.CompleteServices(cmd, "service")
	cli.Must(cmd.MarkFlagDirname("out"))
	return cmd
}

func (a *app) generate(cmd *cobra.Command, g *generateOptions) error {
	service := g.service
	if g.namespace = a.NamespaceFlag(); service == "" {
		g.namespace = a.Namespace()
	}
	switch {
	case !slices.Contains(policyFormats, g.format):
		return cli.Usage(cmd, "format %q: want native or kubernetes", g.format)
	case g.namespace != "" && strings.ContainsRune(service, '/'):
		return cli.Usage(cmd, "--service %s already includes a namespace; omit --namespace", service)
	case service != "":
		service = a.Qualified(service)
	}
	if err := a.CheckScope(cmd.Context(), g.namespace, service); err != nil {
		return err
	}
	text, err := a.Client().GenerateWith(cmd.Context(), api.GenerateRequest{
		Namespace: g.namespace, Service: service, Format: g.format, OpenSilent: g.openSilent, ObservedOnly: g.observedOnly,
	})
	if err != nil {
		return err
	}
	var tests, workloads []byte
	if g.evidence != "" {
		if tests, workloads, err = a.evidence(cmd.Context(), text); err != nil {
			return err
		}
	}
	if g.dir != "" {
		err = a.writePolicies(g.dir, text)
	} else {
		if g.evidence == besidePolicies {
			text = strings.TrimSuffix(text, "\n") + "\n---\n" + string(tests)
		}
		err = a.printPolicies(text)
	}
	if err != nil || g.evidence == "" || g.dir == "" && g.evidence == besidePolicies {
		return err
	}
	return a.writeEvidence(g.evidence, g.dir, tests, workloads)
}

// printPolicies prints the YAML unchanged, including comments. As JSON, it prints a list of documents.
func (a *app) printPolicies(text string) error {
	if a.Output != "json" {
		_, err := fmt.Fprint(a.Out, text)
		return err
	}
	docs, err := decodeDocuments(text)
	if err != nil {
		return err
	}
	return a.Print(docs, nil)
}

// writePolicies writes each policy to its own file, and prints which files changed.
func (a *app) writePolicies(dir, text string) error {
	names, err := policyedit.NewFileNames(dir)
	if err != nil {
		return err
	}
	summary := ""
	for _, doc := range splitDocuments(text) {
		key, err := keyOf(doc)
		if err != nil {
			return err
		}
		if key == nil {
			summary += doc
			continue
		}
		if err := policyedit.WriteGenerated(a.Out, names.Path(*key), key.Namespace+"_"+key.Name+".yaml", key, []byte(doc)); err != nil {
			return err
		}
	}
	for l := range strings.Lines(summary) { // the summary lists closed directions and services without a policy
		fmt.Fprint(a.Out, strings.TrimPrefix(l, "# "))
	}
	_, err = fmt.Fprintln(a.Out, a.Suggest("next: bulkhead policy simulate -f"), dir)
	return err
}

// documentName matches a Kubernetes object name. No other text is used in a path.
var documentName = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)

// keyOf returns the key of the policy in a document, or nil if the document has only comments.
func keyOf(doc string) (*policy.Key, error) {
	header, _, _ := strings.Cut(doc, "\nspec:") // the daemon writes the rules last
	objects, err := decodeDocuments(header)
	if err != nil || len(objects) == 0 {
		return nil, err
	}
	meta, _ := objects[0]["metadata"].(map[string]any)
	key := &policy.Key{Namespace: policy.DefaultNamespace}
	key.Kind, _ = objects[0]["kind"].(string)
	key.Name, _ = meta["name"].(string)
	if namespace, _ := meta["namespace"].(string); namespace != "" {
		key.Namespace = namespace
	}
	if !documentName.MatchString(key.Name) || !documentName.MatchString(key.Namespace) {
		return nil, fmt.Errorf("write policies: %q in namespace %q is not a valid file name; omit --out to print the policy", key.Name, key.Namespace)
	}
	return key, nil
}

// splitDocuments returns the documents of a YAML stream without their --- lines. Comments stay with their document.
func splitDocuments(text string) (docs []string) {
	for _, d := range manifest.Split([]byte(text)) {
		if doc := strings.TrimPrefix(string(d.Text), "---\n"); strings.TrimSpace(doc) != "" {
			docs = append(docs, doc)
		}
	}
	return docs
}

// decodeDocuments decodes the documents of a stream, except those that have only comments.
func decodeDocuments(text string) ([]map[string]any, error) {
	objects := []map[string]any{}
	for _, doc := range splitDocuments(text) {
		var object map[string]any
		if err := yaml.Unmarshal([]byte(doc), &object); err != nil {
			return nil, fmt.Errorf("read the daemon's policies: %w", err)
		}
		if len(object) > 0 {
			objects = append(objects, object)
		}
	}
	return objects, nil
}
