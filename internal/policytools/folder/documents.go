package folder

import (
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// documents has the YAML documents of some files, so that an edit parses only those with the name of its policy.
type documents struct {
	byFile map[string][]*api.File // in order
	byName map[string][]*api.File // by the name of a policy
}

func splitFiles(files []api.File) documents {
	all := documents{byFile: map[string][]*api.File{}, byName: map[string][]*api.File{}}
	for _, f := range files {
		for _, d := range manifest.Split([]byte(f.Data)) {
			doc := &api.File{Name: f.Name, Data: string(d.Text)}
			all.byFile[f.Name] = append(all.byFile[f.Name], doc)
			if list, _ := policy.ParseAmong(f.Name, d.Text); len(list) == 1 { // no other document can be edited
				all.byName[list[0].Name] = append(all.byName[list[0].Name], doc)
			}
		}
	}
	return all
}

// edit is like [Edit], and returns the path of the file.
func (all documents) edit(key policy.Key, edit func(document string) (string, error)) (string, error) {
	var candidates []api.File
	for _, doc := range all.byName[key.Name] {
		candidates = append(candidates, *doc)
	}
	file, err := Edit(candidates, key, edit)
	for i, doc := range all.byName[key.Name] {
		*doc = candidates[i]
	}
	return file.Name, err
}

// text returns the content of a file.
func (all documents) text(path string) string {
	var out strings.Builder
	for _, doc := range all.byFile[path] {
		out.WriteString(doc.Data)
	}
	return out.String()
}
