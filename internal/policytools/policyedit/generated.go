package policyedit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// generatedFolder is the subdirectory that stores the last generated version of each file, as the base of a
// three-way merge.
const generatedFolder = ".generated"

// baseSuffix ends the names in generatedFolder, so that "kubectl apply -R" and GitOps tools do not take them for
// manifests.
const baseSuffix = ".base"

// renameBases gives baseSuffix to the files that earlier versions wrote without it.
func renameBases(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); !e.IsDir() && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(path)) {
			err = errors.Join(err, os.Rename(path, path+baseSuffix))
		}
	}
	return err
}

// WriteGenerated writes fresh to path, preserving manual edits, and prints the outcome and a diff to out. name
// identifies the merge base even if the file was renamed. key is nil if the file is not a policy.
func WriteGenerated(out io.Writer, path, name string, key *policy.Key, fresh []byte) error {
	last := filepath.Join(filepath.Dir(path), generatedFolder, name+baseSuffix)
	if err := renameBases(filepath.Dir(last)); err != nil {
		return err
	}
	base, err := ReadIfExists(last)
	if err != nil {
		return err
	}
	mine, err := ReadIfExists(path)
	if err != nil {
		return err
	}
	windows := bytes.Contains(mine, []byte("\r\n")) // Git on Windows checks files out with CRLF
	base = unixLines(base)
	mine = unixLines(mine)
	next := fresh
	word := "wrote"
	switch {
	case mine == nil && base != nil && bytes.Equal(base, fresh):
		next = nil
		word = "left out (removed by hand)"
	case mine == nil:
	case bytes.Equal(mine, fresh):
		word = "unchanged"
	case base == nil && allowsAll(mine, fresh, key):
		next = mine
		word = "unchanged (edited by hand)"
	case base == nil:
		next = mine
		word = "kept (no earlier generated version to merge with; remove the file to regenerate it)"
	case bytes.Equal(mine, base):
		word = "changed"
	case bytes.Equal(base, fresh):
		next = mine
		word = "unchanged (edited by hand)"
	default:
		if next, word = merge(base, mine, fresh, key), "merged"; next == nil {
			next = mine
			word = "kept (manual edits conflict with the generated changes)"
		}
	}
	if next != nil && !bytes.Equal(next, mine) {
		text := next
		if windows {
			text = bytes.ReplaceAll(next, []byte("\n"), []byte("\r\n"))
		}
		if err := WriteFile(path, text); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "%s  %s\n", word, quote.Text(path))
	kept := strings.HasPrefix(word, "kept")
	switch {
	case kept:
		printDiff(out, path, documentOf(mine, key), fresh)
	case mine != nil:
		printDiff(out, path, mine, next)
	}
	if kept || bytes.Equal(base, fresh) {
		return nil
	}
	return WriteFile(last, fresh)
}

func printDiff(out io.Writer, path string, from, to []byte) {
	for line := range strings.Lines(string(diff.Diff(path, from, path, to))) {
		if !strings.HasPrefix(line, "diff ") {
			fmt.Fprintf(out, "  %s\n", quote.Text(strings.TrimRight(line, "\r\n")))
		}
	}
}

// unixLines converts CRLF line endings to LF. It returns nil for nil.
func unixLines(text []byte) []byte {
	if !bytes.Contains(text, []byte("\r\n")) {
		return text
	}
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
}

// ReadIfExists reads a file. It returns nil if the file does not exist.
func ReadIfExists(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && data == nil {
		data = []byte{}
	}
	return data, err
}

// WriteFile writes a file atomically and creates its directory if needed.
func WriteFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("write policies: %w", err)
	}
	if _, err := os.Stat(path); err == nil {
		return ReplaceFile(path, data)
	}
	if err := os.WriteFile(path, data, 0o644); err != nil {
		return fmt.Errorf("write policies: %w", err)
	}
	return nil
}

// ReplaceFile atomically replaces an existing file and keeps its permissions.
func ReplaceFile(name string, text []byte) error {
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	return atomicfile.Write(name, text, info.Mode().Perm())
}
