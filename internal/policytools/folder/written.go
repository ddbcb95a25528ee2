package folder

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// PrintWritten lists the files that [Write] has written or removed.
func PrintWritten(out io.Writer, files []string) {
	for _, file := range files {
		verb := "wrote"
		if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
			verb = "removed"
		}
		fmt.Fprintf(out, "%s  %s\n", verb, quote.Text(file))
	}
}

// Deletion returns the command that deletes the policies which edits remove from a folder, or "" if there are none.
// Applying the files leaves such a policy active.
func Deletion(edits []api.PolicyText) string {
	var deleted []string
	for _, e := range edits {
		if e.After == "" {
			deleted = append(deleted, path.Join(e.Kind, e.Namespace, e.Name))
		}
	}
	if len(deleted) == 0 {
		return ""
	}
	return command.Delete(deleted...).Yes().String() // the preview of the edits has shown what that breaks
}
