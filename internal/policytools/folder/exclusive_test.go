package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestExclusivelyLosesNoEdit(t *testing.T) {
	const commands = 8
	dir := filepath.Join(t.TempDir(), "new")
	path := filepath.Join(dir, "a.yaml")
	var group sync.WaitGroup
	for i := range 2 * commands {
		group.Go(func() {
			err := Exclusively(t.Context(), dir, func() {}, func() error {
				text, err := ReadIfExists(path)
				if i%2 == 0 { // a command that writes nothing removes the directory that it created
					return err
				}
				return errors.Join(err, WriteFile(path, append(text, '#')))
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	if got, _ := os.ReadFile(path); len(got) != commands {
		t.Errorf("got %q, want %d edits", got, commands)
	}
}

func TestExclusivelyLeavesNoDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	_ = Exclusively(t.Context(), dir, func() {}, func() error { return nil })
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want no directory", err)
	}
}

func TestFailedWriteIsReported(t *testing.T) {
	dir := t.TempDir()
	good := api.File{Name: filepath.Join(dir, "a.yaml"), Data: "new"}
	bad := api.File{Name: filepath.Join(good.Name, "below-a-file.yaml"), Data: "new"}
	for _, tt := range []struct {
		name       string
		run        func() error
		want, text string
	}{
		{"one write", func() error { return WriteFiles(good, bad) }, "no file was changed", "old"},
		{"two writes", func() error { return errors.Join(WriteFiles(good), WriteFiles(bad)) }, "revert " + good.Name, "new"},
	} {
		if err := WriteFile(good.Name, []byte("old")); err != nil {
			t.Fatal(err)
		}
		err := Exclusively(t.Context(), dir, func() {}, tt.run)
		text, _ := os.ReadFile(good.Name)
		entries, _ := os.ReadDir(dir)
		if err == nil || !strings.Contains(err.Error(), tt.want) || string(text) != tt.text || len(entries) != 1 {
			t.Errorf("%s: got %v, %q and %v; want an error with %q, and one file with %q", tt.name, err, text, entries, tt.want, tt.text)
		}
	}
}
