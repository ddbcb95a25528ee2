package change

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// FileOf returns the new version of an edited policy as a file.
func FileOf(e api.PolicyText) api.File {
	return api.File{Name: strings.ToLower(e.Kind) + "-" + e.Namespace + "-" + e.Name + ".yaml", Data: e.After}
}

// ExpandEdits returns the files that edits put, and the names of the policies that they delete.
func ExpandEdits(edits []api.PolicyText) (files []api.File, deleted []api.PolicyName) {
	for _, e := range edits {
		if e.After == "" {
			deleted = append(deleted, e.PolicyName)
		} else {
			files = append(files, FileOf(e))
		}
	}
	return files, deleted
}

// CheckVersion returns an error unless a policy is the version that an edit starts from. An empty text means that it does
// not exist.
func CheckVersion(e api.PolicyText, text string) error {
	want, wantErr := policytext.Parse(e.Before)
	have, haveErr := policytext.Parse(text)
	if wantErr == nil && haveErr == nil && policytext.SameVersion(want, have) {
		return nil
	}
	return api.Errorf(api.Conflict, "%s was changed by another client in the meantime; nothing was changed; run the command again",
		policy.Key(e.PolicyName))
}

// expandEdits verifies the versions that the edits of a request start from, and performs their deletions. It returns all
// files of the request.
func (e *Edit) expandEdits(r *api.ApplyRequest, o *Options) ([]api.File, error) {
	for _, edit := range r.Edits {
		if err := CheckVersion(edit, e.existing[state.PolicyRef{Key: policy.Key(edit.PolicyName)}].Text); err != nil {
			return nil, err
		}
	}

	files, deleted := ExpandEdits(r.Edits)
	for _, name := range deleted {
		if err := e.deleteOne(policy.Key(name), "", r, o); err != nil {
			return nil, err
		}
	}
	return slices.Concat(r.Files, files), nil
}
