package protect_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const drift = "lacks these parts"

// inFolder runs a command with --out, and checks its output like [scene.protect].
func (s *scene) inFolder(dir, line string, want ...string) {
	s.t.Helper()
	out, err := s.execute("", append(strings.Fields(line), "--out", dir))
	out += fmt.Sprintf("error: %v", err)
	for _, part := range want {
		if text, unwanted := strings.CutPrefix(part, "!"); strings.Contains(out, text) == unwanted {
			s.t.Fatalf("%s: want %q in:\n%s", line, part, out)
		}
	}
}

// appliedFolder returns a scene whose policies come from a folder, and allow two further ports.
func appliedFolder(t *testing.T) (*scene, string) {
	s, dir := newShop(t), t.TempDir()
	s.protect("", "--yes --out "+dir)
	s.sync(dir)
	s.inFolder(dir, "allow shop/api shop/db 81", finished)
	s.inFolder(dir, "allow shop/api shop/db 82", finished)
	s.sync(dir)
	return s, dir
}

func TestUnappliedRemovalIsNoDrift(t *testing.T) {
	s, dir := appliedFolder(t)
	s.inFolder(dir, "deny shop/api shop/db 81", "wrote", "!"+drift)
	s.inFolder(dir, "deny shop/api shop/db 82", "wrote", "!"+drift)
	s.protect("", "--yes --out "+dir, "!"+drift)
	s.protect("", "--take-over --out "+dir, "!wrote")
	if text := s.sync(dir); strings.Contains(text, "port: 8") {
		t.Errorf("got\n%s\nwant neither port", text)
	}

	// The same rule is a live edit once the removal was applied.
	s.clock.Add(1)
	s.command("allow shop/api shop/db 81")
	s.protect("", "--yes --out "+dir, drift, "TCP/81")
}

func TestUndoNamesUnappliedEdits(t *testing.T) {
	for _, edit := range []string{"allow shop/api shop/db 83", "deny shop/api shop/db 5432"} {
		s, dir := appliedFolder(t)
		applied := t.TempDir()
		s.check(os.CopyFS(applied, os.DirFS(dir)))
		generations, err := s.client.History(t.Context(), 1)
		s.check(err)
		named := fmt.Sprint("undo ", generations[0].Number)

		s.inFolder(dir, edit, "wrote")
		s.inFolder(dir, "undo", "edits that are not applied", "Policy shop/db", "!wrote", "bulkhead "+named+" --out")
		s.inFolder(dir, named, "edits that are not applied", "wrote", finished)
		for range 2 { // its own edit does not stop it
			s.inFolder(applied, "undo", "!not applied", finished)
		}
	}
}
