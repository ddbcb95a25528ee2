package release

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/policytools/allow"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Write adds the missing rules to the policy files in a directory, and returns the files that it changed. A policy
// that is not there yet gets a file. If a rule cannot be added, no file is changed.
func (r *Report) Write(dir string) ([]string, error) {
	names, err := policyedit.NewFileNames(dir)
	if err != nil {
		return nil, err
	}
	changed := map[string]string{}
	for _, e := range r.edits {
		current := r.policies[e.Key]
		path := fileIn(dir, current)
		if path == "" {
			path = names.Path(e.Key)
		}
		text, err := textOf(path, changed)
		if err != nil {
			return nil, err
		}
		next, err := withRule(text, current, e)
		if err != nil {
			return nil, fmt.Errorf("%s: %w; nothing was written", path, err)
		}
		if next != text {
			changed[path] = next
		}
	}
	paths := slices.Sorted(maps.Keys(changed))
	for _, path := range paths {
		if err := policyedit.WriteFile(path, []byte(changed[path])); err != nil {
			return nil, err
		}
	}
	return paths, nil
}

func textOf(path string, changed map[string]string) (string, error) {
	if text, found := changed[path]; found {
		return text, nil
	}
	data, err := policyedit.ReadIfExists(path)
	return string(data), err
}

// withRule applies an edit to the text of a file, which is empty if it does not exist. current is nil for a new policy.
func withRule(text string, current *policy.Policy, e allow.Edit) (string, error) {
	if text == "" && current != nil {
		text = strings.TrimPrefix(current.Text, "---\n")
	}
	return e.Apply(text)
}

// fileIn returns the file from which a policy was read if that is in a directory, and otherwise "".
func fileIn(dir string, p *policy.Policy) string {
	if p == nil || dir == "" {
		return ""
	}
	file := p.Source[:max(strings.LastIndexByte(p.Source, ':'), 0)] // Source is FILE:LINE
	if file == "" || file == "-" {
		return ""
	}
	absoluteDir, dirErr := filepath.Abs(dir)
	absoluteFile, fileErr := filepath.Abs(file)
	relative, err := filepath.Rel(absoluteDir, absoluteFile)
	if errors.Join(dirErr, fileErr, err) != nil || !filepath.IsLocal(relative) {
		return ""
	}
	return filepath.Clean(file)
}
