package policycmd

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// mentionsPolicy matches text that is meant to be a network policy of any engine, even if it cannot be parsed,
// and text whose kind is unreadable.
var mentionsPolicy = regexp.MustCompile(`(?im)^kind *: *([^\w"' ]|$)` +
	`|kind["']?\s*:\s*["']?\w*(NetworkPolicy|NetworkSet|CIDRGroup)` +
	`|bulkhead\.dev/v|podSelector|endpointSelector|policyTypes`)

// parseRepository is [offline.ParseValid] for commands that are about the policies themselves. In files that were found
// in a directory, an invalid document that is not a policy, such as a Deployment with a template variable, is
// skipped with a warning.
func (a *app) parseRepository(paths []string, files []api.File) (*offline.Input, error) {
	in, err := offline.ParseValid(files)
	if err == nil {
		return in, nil
	}
	var skipped []string
	files = slices.Clone(files)
	for i, f := range files {
		if slices.Contains(paths, f.Name) || offline.IsExport(f.Name, []byte(f.Data)) {
			continue
		}
		if cleaned := a.withoutInvalidObjects(f); cleaned != f.Data {
			files[i].Data = cleaned
			skipped = append(skipped, f.Name)
		}
	}
	if len(skipped) == 0 {
		return in, err
	}
	in, err = offline.ParseValid(files)
	if in != nil {
		in.Skipped = append(in.Skipped, skipped...)
	}
	return in, err
}

// withoutInvalidObjects replaces the invalid documents of other tools by empty lines, so that positions stay the same.
func (a *app) withoutInvalidObjects(f api.File) string {
	var out []byte
	for _, doc := range manifest.Split([]byte(f.Data)) {
		r := kube.NewReader()
		content := r.Add(f.Name, doc.Text)
		_, err := r.Inventory()
		isOurs := content.Policies || content.Tests
		if err == nil || isOurs || mentionsPolicy.Match(doc.Text) {
			out = append(out, doc.Text...)
			continue
		}
		a.Warn("%s:%d: skipped a document that is not a policy and cannot be read; name the file with -f to see why", f.Name, doc.Line)
		out = append(out, bytes.Repeat([]byte{'\n'}, bytes.Count(doc.Text, []byte{'\n'}))...)
	}
	return string(out)
}
