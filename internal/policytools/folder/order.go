package folder

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// OrderNewFiles annotates the policies in the files that are new since the snapshot, so that Argo CD applies them before
// the pods of their commit, and deletes them after their replacements. Other files are the user's to change.
func (s Snapshot) OrderNewFiles() error {
	current := NewSnapshot(s.dir).files
	var writes []api.File
	for _, path := range slices.Sorted(maps.Keys(current)) {
		if _, existed := s.files[path]; existed || !s.complete {
			continue
		}
		list, _ := policy.ParseAmong(path, []byte(current[path])) // another kind of file has none
		text := current[path]
		for _, p := range list {
			if p.Annotations[sign.Annotation] != "" {
				continue
			}
			order := syncorder.Generated()
			maps.Copy(order, orderOf(&p))
			var err error
			if text, err = setOrder(text, p.Key(), order); err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
		}
		if text != current[path] {
			writes = append(writes, api.File{Name: path, Data: text})
		}
	}
	return WriteFiles(writes...)
}

func isOrder(annotation string) bool {
	return annotation == syncorder.Wave || annotation == syncorder.Options
}

// orderOf returns the annotations that order a policy.
func orderOf(p *policy.Policy) map[string]string {
	out := maps.Clone(p.Annotations)
	maps.DeleteFunc(out, func(key, _ string) bool { return !isOrder(key) })
	return out
}

// setOrder replaces the annotations that order one policy of a text.
func setOrder(text string, key policy.Key, order map[string]string) (string, error) {
	return policytext.Update(text, key, func(p *policy.Policy) {
		annotations := map[string]string{}
		maps.Copy(annotations, p.Annotations)
		maps.DeleteFunc(annotations, func(key, _ string) bool { return isOrder(key) })
		maps.Copy(annotations, order)
		p.Annotations = annotations
	})
}

// withOrderOf is like withModeOf, for the annotations that order a policy.
func withOrderOf(file, generated []byte, key policy.Key) []byte {
	if p := find(file, key); p != nil && generated != nil {
		if text, err := setOrder(string(generated), key, orderOf(p)); err == nil {
			return []byte(text)
		}
	}
	return generated
}
