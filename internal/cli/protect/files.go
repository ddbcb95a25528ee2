package protect

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/internal/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// write puts a step into the files of the output directory, and changes nothing else.
func (r *run) write(step *rollout.Step) error {
	out := io.Discard
	if r.env.PrintsText() {
		out = r.env.Out
	}
	dir := r.Opts.Out
	c := step.Change
	names, err := policyedit.NewFileNames(dir)
	if err != nil {
		return err
	}
	if err := r.writeModes(out, c); err != nil {
		return err
	}
	for _, d := range c.Docs {
		if err := writeDocument(d, out, names.Path(d.Key)); err != nil {
			return err
		}
	}
	step.State = rollout.Written
	r.Report.Notes = append(r.Report.Notes, r.activation(c))
	return nil
}

// writeDocument merges a document into its file.
func writeDocument(d rollout.Document, out io.Writer, path string) error {
	if d.Revision == nil {
		return policyedit.WriteGenerated(out, path, d.Key.Namespace+"_"+d.Key.Name+".yaml", &d.Key, []byte(d.Generated))
	}
	old, err := policyedit.ReadIfExists(path)
	if err != nil {
		return err
	}
	text := d.Text
	if old != nil {
		if text, err = d.Revision.Apply(string(old)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if err := policyedit.WriteFile(path, []byte(text)); err != nil {
		return err
	}
	fmt.Fprintf(out, "wrote  %s\n", quote.Text(path))
	return nil
}

// readAnswers reads the answers in the files of the output directory, which may not be applied yet.
func (r *run) readAnswers() error {
	if r.Opts.Out == "" {
		return nil
	}
	names, err := policyedit.NewFileNames(r.Opts.Out)
	if err == nil {
		r.Written = proposal.Recorded(names.Policies...)
	}
	return err
}

// activation describes how a written step takes effect. On a host, modes are not stored in files.
func (r *run) activation(c rollout.Change) string {
	dir := quote.Shell(r.Opts.Out)
	if r.Opts.Kubernetes {
		return "the cluster is unchanged until you commit the files, or run: kubectl apply -f " + dir
	}
	var commands []string
	// The modes come first. The present mode may be enforce, which would enforce the new policies at once.
	for _, service := range c.Services {
		commands = append(commands, fmt.Sprintf("bulkhead mode %s %s", quote.Shell(service), c.Mode))
	}
	if len(c.Docs) > 0 {
		commands = append(commands, "bulkhead policy apply -f "+dir)
	}
	return "nothing is changed until you run: " + strings.Join(commands, " && ")
}

// writeModes records modes in a manifest of each Namespace.
func (r *run) writeModes(out io.Writer, c rollout.Change) error {
	if !r.Opts.Kubernetes {
		return nil
	}
	edits := map[string][]func(*metav1.ObjectMeta){}
	for _, service := range c.Services {
		namespace, name := rollout.Split(service)
		annotate := func(m *metav1.ObjectMeta) { metav1.SetMetaDataAnnotation(m, kube.ModeAnnotationPrefix+name, c.Mode) }
		edits[namespace] = append(edits[namespace], annotate)
	}
	if c.Namespace != "" {
		label := func(m *metav1.ObjectMeta) { metav1.SetMetaDataLabel(m, kube.ModeLabel, c.Mode) }
		edits[c.Namespace] = append(edits[c.Namespace], label)
	}
	for namespace, list := range edits {
		// kubectl applies files in the order of their names, and the modes must come before the policies.
		path := filepath.Join(r.Opts.Out, "00-namespace-"+filepath.Base(namespace)+".yaml")
		if err := editNamespace(path, namespace, list); err != nil {
			return err
		}
		fmt.Fprintf(out, "wrote  %s\n", quote.Text(path))
	}
	return nil
}

func editNamespace(path, namespace string, edits []func(*metav1.ObjectMeta)) error {
	text, err := policyedit.ReadIfExists(path)
	if err != nil {
		return err
	}
	object := metav1.PartialObjectMetadata{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"},
		ObjectMeta: metav1.ObjectMeta{Name: namespace},
	}
	if err := yaml.UnmarshalStrict(text, &object); err != nil {
		return fmt.Errorf("%s: %w; keep only the metadata of the Namespace in this file", path, err)
	}
	for _, edit := range edits {
		edit(&object.ObjectMeta)
	}
	if text, err = yaml.Marshal(object); err != nil {
		return err
	}
	return policyedit.WriteFile(path, text)
}
