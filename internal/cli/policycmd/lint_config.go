package policycmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

const (
	lintConfig    = ".bulkhead-lint.yaml"
	maxLintConfig = 1 << 20
)

// optionalChecks lists the checks that can be disabled. A file with a syntax error is not checked at
// all, so that check must stay on.
func optionalChecks() []string {
	var out []string
	for _, k := range lint.Checks() {
		if k.ID != "syntax" {
			out = append(out, k.ID)
		}
	}
	return out
}

func validateCheck(where, name string) error {
	known := optionalChecks()
	if slices.Contains(known, name) {
		return nil
	}
	if near := policy.Nearest(name, known); near != "" {
		return fmt.Errorf("%s: unknown check %q; did you mean %q?", where, name, near)
	}
	return fmt.Errorf("%s: %q is not a check that can be disabled", where, name)
}

// disabledChecks returns the checks named by the flag and by the configuration file.
func (a *app) disabledChecks(names []string, config string) ([]string, error) {
	var errs []error
	for _, name := range names {
		errs = append(errs, validateCheck("--disable", name))
	}
	path := cmp.Or(config, lintConfig)
	text, err := a.ReadText(path, "lint configuration", maxLintConfig)
	defaultIsMissing := config == "" && errors.Is(err, fs.ErrNotExist)
	if err != nil && !defaultIsMissing {
		return nil, err
	}
	type configuration struct{ Disable []yaml.Node }
	var file configuration
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(&file); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: want disable: [CHECK, ...]: %w", path, err)
	}
	for _, n := range file.Disable {
		names = append(names, n.Value)
		errs = append(errs, validateCheck(fmt.Sprintf("%s:%d", path, n.Line), n.Value))
	}
	return names, errors.Join(errs...)
}
