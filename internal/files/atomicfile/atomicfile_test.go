package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestWrite(t *testing.T) {
	refused := errors.New("refused")
	for name, c := range map[string]struct {
		options Options
		err     error
		content string
		perm    os.FileMode
	}{
		"durable":       {Options{}, nil, "new", 0o666},
		"no sync":       {Options{NoSync: true}, nil, "new", 0o666},
		"prepared":      {Options{Prepare: func(f *os.File) error { return f.Chmod(0o640) }}, nil, "new", 0o640},
		"prepare fails": {Options{Prepare: func(*os.File) error { return refused }}, refused, "old", 0o600},
		"check fails":   {Options{Check: func(string) error { return refused }}, refused, "old", 0o600},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			if err := Write(path, []byte("old"), 0o600); err != nil {
				t.Fatal(err)
			}
			reader, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer reader.Close()
			if err := c.options.Write(path, []byte("new"), 0o666); !errors.Is(err, c.err) {
				t.Errorf("Write: %v, want %v", err, c.err)
			}
			if got, err := io.ReadAll(reader); string(got) != "old" {
				t.Errorf("an earlier reader got %q, %v; want the old content", got, err)
			}
			if got, err := os.ReadFile(path); string(got) != c.content {
				t.Errorf("content %q, %v; want %q", got, err, c.content)
			}
			if info, err := os.Stat(path); err != nil || info.Mode() != c.perm {
				t.Errorf("stat: %v, %v; want mode %v", info, err, c.perm)
			}
			if all, err := os.ReadDir(filepath.Dir(path)); len(all) != 1 {
				t.Errorf("directory contains %v, %v; want one file", all, err)
			}
		})
	}
}
