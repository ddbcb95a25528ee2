package alertcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
)

// addRules returns the user's files with the rules added. A new policy is appended to the last file.
func addRules(files []api.File, rules []api.AlertRules, writesObjects bool) ([]api.File, error) {
	out := slices.Clone(files)
	for _, r := range rules {
		if r.Direction == "" { // a new policy
			if len(out) > 0 {
				last := &out[len(out)-1]
				last.Data = strings.TrimRight(last.Data, "\n") + "\n---\n" + r.YAML
			}
			continue
		}
		found, err := folder.AddRules(out, r)
		switch {
		case err != nil:
			return nil, err
		case found || r.HeldBy == "":
			// The policy has no file that is left to update.
		case r.HeldBy == "kubernetes" && len(files) == 0 && writesObjects:
			// The plugin updates the object itself.
		case r.HeldBy == "kubernetes" && len(files) > 0:
			return nil, fmt.Errorf("%s %s/%s is in none of the given files; nothing was changed", r.Kind, r.Namespace, r.Name)
		case strings.HasPrefix(r.HeldBy, "/"):
			return nil, fmt.Errorf("%s %s/%s is managed by a file; pass it with -f %s", r.Kind, r.Namespace, r.Name, r.HeldBy)
		default:
			return nil, fmt.Errorf("%s %s/%s is managed by %s; pass its manifest with -f, or use: kubectl bulkhead alerts allow",
				r.Kind, r.Namespace, r.Name, r.HeldBy)
		}
	}
	return out, nil
}

// writeEdited writes the edited files that differ from their originals.
func (a *app) writeEdited(originals, edited []api.File) error {
	edited = slices.DeleteFunc(edited, func(f api.File) bool { return slices.Contains(originals, f) })
	if err := folder.WriteFiles(edited...); err != nil {
		return err
	}
	for _, f := range edited {
		fmt.Fprintf(a.Err, "written  %s\n", f.Name)
	}
	return nil
}
