package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// document is one YAML document of a file. Its lines are split on demand.
type document struct {
	manifest.Document
	lines []string
}

func (d *document) rows() []string {
	if d.lines == nil {
		d.lines = strings.SplitAfter(string(d.Text), "\n")
	}
	return d.lines
}

func (f *file) add(line, column int, format string, args ...any) {
	f.bad = append(f.bad, fileError{line, max(column, 1), fmt.Sprintf(format, args...)})
}

// addAt records an error at a node of a document.
func (f *file) addAt(d *document, n *yaml.Node, format string, args ...any) {
	f.add(d.Line+n.Line-1, n.Column, format, args...)
}

func (f *file) errors() error {
	slices.SortStableFunc(f.bad, func(a, b fileError) int { return cmp.Or(a.line-b.line, a.column-b.column) })
	var all []error
	for i, p := range f.bad {
		if i == maxErrors {
			all = append(all, fmt.Errorf("%s: and %d more errors", f.name, len(f.bad)-i))
			break
		}
		all = append(all, manifest.Errorf(f.name, p.line, p.column, "%s", p.what))
	}
	return errors.Join(all...)
}

// document adds the policies of a document to f, or its errors.
func (f *file) document(d *document) {
	if len(d.Text) >= minRunText { // a long document may be a large AddressGroup, which has a faster parser
		added := f.largeGroup(d)
		if added {
			return
		}
	}
	f.wholeDocument(d)
}

func (f *file) wholeDocument(d *document) {
	root, err := d.Root()
	if syntax, ok := errors.AsType[*manifest.SyntaxError](err); ok {
		f.add(syntax.Line, syntax.Column, "%s", syntax.What)
	}
	if root != nil {
		f.object(d, root, func() (string, error) { return string(d.Text), nil })
	}
}
