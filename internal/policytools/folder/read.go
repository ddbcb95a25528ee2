package folder

import (
	"errors"
	"io/fs"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// CheckLimits refuses a folder whose files exceed the limits of a command's input. It accepts a path that is no folder, and
// leaves other errors to [Read].
// It returns what it has counted.
func CheckLimits(dir string) (budget manifest.Budget, err error) {
	paths, _, _ := manifest.Tree(dir)
	if _, err := readAll(paths, &budget); !errors.As(err, new(*fs.PathError)) {
		return budget, err
	}
	return budget, nil
}

// readAll reads files within the limits of a command's input. It parses none, so that a refusal is quick.
func readAll(paths []string, budget *manifest.Budget) (out []api.File, err error) {
	for _, path := range paths {
		data, err := manifest.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if text, err := manifest.Text(path, data); err == nil { // otherwise it is not parsed either
			if err := budget.Add(path, text); err != nil {
				return nil, err
			}
		}
		out = append(out, api.File{Name: path, Data: string(data)})
	}
	return out, nil
}
