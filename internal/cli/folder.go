package cli

import "github.com/bulkhead-firewall/bulkhead/internal/policytools/gitfolder"

// FinishFolder warns of what would go wrong if a folder of policies were committed. Every command that writes such a
// folder calls it once, after writing. It does nothing if dir is empty.
func (env *Env) FinishFolder(dir string) error {
	if dir == "" {
		return nil
	}
	notes, err := gitfolder.Finish(dir)
	for _, note := range notes {
		env.Warn("%s", note)
	}
	return err
}
