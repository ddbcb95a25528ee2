package changecmd

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// deletionAdvice returns the command of [cli.Env.Deletion] as advice, unless it is empty.
func deletionAdvice(deletion string) []advice.Advice {
	if deletion == "" {
		return nil
	}
	return []advice.Advice{{Command: deletion, Purpose: advice.Apply}}
}

// removedFiles returns those of the edited files that no longer exist.
func removedFiles(edited []string) []string {
	return slices.DeleteFunc(slices.Clone(edited), func(file string) bool {
		_, err := os.Lstat(file)
		return !errors.Is(err, fs.ErrNotExist)
	})
}
