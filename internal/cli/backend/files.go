package backend

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// document is a policy from the user's files.
type document struct {
	*object
	source kube.Document
	edited bool // object differs from source
}

// as gives a document the name and the mode of its planned policy.
func (d *document) as(f *policy.Policy) *document {
	if f.Shadow && !d.isShadow() {
		d.makeShadow()
		d.edited = true
	}
	if f.Name != d.Name {
		d.Name = f.Name
		d.edited = true
	}
	return d
}

// parse reads and validates the policies of files.
func (b *Cluster) parse(files []api.File) ([]*document, error) {
	var docs []*document
	var errs []error
	for _, f := range files {
		list, err := policy.ParseAmong(f.Name, []byte(f.Data))
		if err == nil && len(list) == 0 {
			err = fmt.Errorf("%s: no policy in it; nothing was changed", f.Name)
		}
		var more []*document
		if err == nil {
			more, err = b.split(f)
		}
		docs = append(docs, more...)
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	return docs, nil
}

// split returns the policies of a file as documents, each in the namespace to which it will be written.
func (b *Cluster) split(f api.File) ([]*document, error) {
	in := kube.NewReader()
	in.Add(f.Name, []byte(f.Data))
	inventory, err := in.Inventory()
	if err != nil {
		return nil, err
	}
	var docs []*document
	for _, p := range inventory.Policies {
		o, err := decode(p.Text)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", p.File, p.Line, err)
		}
		d := &document{object: o, source: p}
		switch {
		case !kinds[o.Kind].namespaced:
			o.Namespace = ""
		case o.Namespace == "":
			o.Namespace = cmp.Or(b.options.DefaultNamespace(), policy.DefaultNamespace)
			d.edited = o.Namespace != policy.DefaultNamespace // the source text already implies the default
		case b.options.OnlyNamespace != "" && o.Namespace != b.options.OnlyNamespace:
			return nil, fmt.Errorf("%s:%d: %s is not in namespace %s; omit --namespace", p.File, p.Line, o, b.options.OnlyNamespace)
		}
		docs = append(docs, d)
	}
	return docs, nil
}

func decode(text string) (*object, error) {
	var o object
	if err := yaml.Unmarshal([]byte(text), &o); err != nil {
		return nil, err
	}
	if _, known := kinds[o.Kind]; !known {
		return nil, fmt.Errorf("kind %q is not a policy", o.Kind)
	}
	if o.Spec == nil {
		o.Spec = map[string]any{}
	}
	return o.manifest(), nil
}

// generated returns a document for an object that comes from no file.
func generated(o *object) *document {
	name := strings.ToLower(o.Kind) + "/" + strings.TrimPrefix(o.Namespace+"/"+o.Name, "/")
	return &document{object: o, source: kube.Document{File: name}, edited: true}
}

// filesOf returns the text of documents for a daemon. Unedited documents keep their line numbers, for messages.
func filesOf(docs []*document) ([]api.File, error) {
	var out []api.File
	var text strings.Builder
	lines := 0
	for _, d := range docs {
		body := d.source.Text
		if d.edited {
			data, err := yaml.Marshal(d.object)
			if err != nil {
				return nil, err
			}
			body = string(data)
		}
		if len(out) == 0 || out[len(out)-1].Name != d.source.File {
			out = append(out, api.File{Name: d.source.File})
			text = strings.Builder{}
			lines = 0
		} else {
			text.WriteString("---\n")
			lines++
		}
		padding := strings.Repeat("\n", max(d.source.Line-1-lines, 0))
		body = padding + strings.TrimSuffix(body, "\n") + "\n"
		text.WriteString(body)
		lines += strings.Count(body, "\n")
		out[len(out)-1].Data = text.String()
	}
	return out, nil
}
