package folder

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

	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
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
		path := filepath.Join(dir, e.Name())
		if !e.IsDir() && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(path)) {
			err = errors.Join(err, os.Rename(path, path+baseSuffix))
		}
	}
	return err
}

// WriteGenerated writes the generated text fresh to path, preserving manual edits, and prints the outcome and a diff to
// out. It also stores fresh under name in generatedFolder, so that the next run finds its merge base even if the user
// has renamed the file. key is nil if the file is not a policy.
func WriteGenerated(out io.Writer, path, name string, key *policy.Key, fresh []byte) error {
	basePath := filepath.Join(filepath.Dir(path), generatedFolder, name+baseSuffix)
	if err := renameBases(filepath.Dir(basePath)); err != nil {
		return err
	}
	base, err := ReadIfExists(basePath)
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
	if key != nil {
		base = withOrderOf(mine, withModeOf(mine, base, *key), *key)
		fresh = withOrderOf(mine, withModeOf(mine, fresh, *key), *key)
	}
	result := reconcile(base, mine, fresh, key)
	if result.text != nil && !bytes.Equal(result.text, mine) {
		text := result.text
		if windows {
			text = bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))
		}
		if err := WriteFile(path, text); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "%s  %s\n", result.label, quote.Text(path))
	switch {
	case result.unmerged:
		PrintDiff(out, path, documentOf(mine, key), fresh)
	case mine != nil:
		PrintDiff(out, path, mine, result.text)
	}

	if err := hideGenerated(filepath.Dir(path)); err != nil {
		return err
	}
	// If the changes were not merged, the old base is kept, so that the next run offers them again.
	if result.unmerged || bytes.Equal(base, fresh) {
		return nil
	}
	return WriteFile(basePath, fresh)
}

func hideGenerated(dir string) error { return hide(filepath.Join(dir, generatedFolder), "merge bases") }

// withModeOf gives a generated text the mode that the file carries, so that generating again neither changes that mode
// nor takes it for a manual edit.
func withModeOf(file, generated []byte, key policy.Key) []byte {
	mode := policytext.ModeOf(string(file), key)
	if text, err := policytext.SetMode(string(generated), key, mode); err == nil && mode != policy.Learn {
		return []byte(text)
	}
	return generated
}

// outcome is the result of reconciling a file with its newly generated version.
type outcome struct {
	text     []byte // the new content; nil if the file stays absent
	label    string // printed before the path
	unmerged bool   // the generated changes were not applied
}

// reconcile decides the content of a file from its last generated version (base), its current content (mine) and its
// newly generated version (fresh). base and mine are nil if they do not exist.
func reconcile(base, mine, fresh []byte, key *policy.Key) outcome {
	switch {
	case mine == nil && base != nil && bytes.Equal(base, fresh):
		return outcome{label: "left out (removed by hand)"}
	case mine == nil:
		return outcome{text: fresh, label: "wrote"}
	case bytes.Equal(mine, fresh):
		return outcome{text: fresh, label: "unchanged"}
	case base == nil && allowsAll(mine, fresh, key):
		return outcome{text: mine, label: "unchanged (edited by hand)"}
	case base == nil:
		const label = "kept (no earlier generated version to merge with; remove the file to regenerate it)"
		return outcome{text: mine, label: label, unmerged: true}
	case bytes.Equal(mine, base):
		return outcome{text: fresh, label: "changed"}
	case bytes.Equal(base, fresh):
		return outcome{text: mine, label: "unchanged (edited by hand)"}
	}
	if merged := merge(base, mine, fresh, key); merged != nil {
		return outcome{text: merged, label: "merged"}
	}
	return outcome{text: mine, label: "kept (manual edits conflict with the generated changes)", unmerged: true}
}

// PrintDiff prints the lines that differ between two versions of a file.
func PrintDiff(out io.Writer, path string, from, to []byte) {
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
	data, err := manifest.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && data == nil {
		data = []byte{} // an empty file must differ from a missing one
	}
	return data, err
}
