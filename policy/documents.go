package policy

import (
	"errors"
	"fmt"
	"sort"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// document is one document of a file. Its lines are split on demand.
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
	f.bad = append(f.bad, placed{line, max(column, 1), fmt.Sprintf(format, args...)})
}

func (f *file) errors() error {
	sort.SliceStable(f.bad, func(i, j int) bool {
		a, b := f.bad[i], f.bad[j]
		return a.line < b.line || a.line == b.line && a.column < b.column
	})
	var all []error
	for i, p := range f.bad {
		if i == maxErrors {
			all = append(all, fmt.Errorf("%s: and %d more errors", f.name, len(f.bad)-i))
			break
		}
		all = append(all, fmt.Errorf("%s:%d:%d: %s", f.name, p.line, p.column, p.what))
	}
	return errors.Join(all...)
}

func (f *file) document(d *document) {
	root, err := d.Root()
	if bad := (*manifest.SyntaxError)(nil); errors.As(err, &bad) {
		f.add(bad.Line, bad.Column, "%s", bad.What)
	}
	if root != nil {
		f.object(d, root, func() (string, error) { return string(d.Text), nil })
	}
}
