package folder

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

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
