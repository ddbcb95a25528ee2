package folder

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestPrintWritten(t *testing.T) {
	dir := t.TempDir()
	gone := filepath.Join(dir, "gone.yaml")
	var out strings.Builder
	PrintWritten(&out, []string{dir, gone})
	if want := "wrote  " + dir + "\nremoved  " + gone + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
