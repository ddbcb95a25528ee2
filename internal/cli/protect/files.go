package protect

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/gitfolder"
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
	if err := r.writeModes(out, c); err != nil {
		return err
	}
	if err := writeDocuments(out, dir, c.Docs); err != nil {
		return err
	}
	step.State = rollout.Written
	r.Report.Notes = append(r.Report.Notes, r.activation(c))
	return nil
}

// writeDocuments merges generated policies into their files, and makes the edits.
func writeDocuments(out io.Writer, dir string, docs []rollout.Document) error {
	names, err := policyedit.NewFileNames(dir)
	if err != nil {
		return err
	}

	var edits []api.PolicyText
	for _, d := range docs {
		if d.Edit != nil {
			edits = append(edits, *d.Edit)
			continue
		}
		base := d.Key.Namespace + "_" + d.Key.Name + ".yaml"
		if err := policyedit.WriteGenerated(out, names.Path(d.Key), base, &d.Key, []byte(d.Generated)); err != nil {
			return err
		}
	}
	if len(edits) == 0 {
		return nil
	}

	paths, err := gitfolder.Write(dir, edits)
	for _, path := range paths {
		fmt.Fprintf(out, "wrote  %s\n", quote.Text(path))
	}
	return err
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
