//go:build !race

package store

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestFates compares the declared fates with the buckets, keys and files that the source names.
func TestFates(t *testing.T) {
	own, all := readSource(t, "."), readSource(t, "../..", "../../../files", "../../../docker")
	stored := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^(?:var |\t)(\w+) += \[\]byte\("([^"]+)"\)`).FindAllStringSubmatch(own, -1) {
		if strings.HasPrefix(m[1], "bucket") {
			stored["bucket "+m[2]] = true
		} else {
			stored["key "+m[2]] = true
		}
	}
	for _, m := range regexp.MustCompile(`(?:\bValue = |store\.Value = |store\.Value\()"([^"]+)"`).FindAllStringSubmatch(all, -1) {
		stored["key "+m[1]] = true
	}

	// These files are joined to a directory of another name.
	for _, name := range []string{FileName, CopyFile, AuditFile, "node.key", "grace"} {
		stored["file "+name] = true
	}
	for _, m := range regexp.MustCompile(`Join\([\w.]*[sS]tateDir, (?:"([^"]+)"|(\w+)[,)])`).FindAllStringSubmatch(all, -1) {
		if constant := regexp.MustCompile(`\b` + m[2] + ` += "([^"]+)"`); m[1] != "" {
			stored["file "+m[1]] = true
		} else if value := constant.FindStringSubmatch(all); value != nil {
			stored["file "+value[1]] = true
		} else {
			t.Errorf("%s: name the file with a constant, so that its fate can be checked", m[0])
		}
	}

	for kind := range stored {
		if f := Fates[kind]; f.Fate == 0 || f.Why == "" {
			t.Errorf("%s has no fate; declare in fates.go what happens to it when its node is removed", kind)
		}
	}
	for kind := range Fates {
		if !stored[kind] {
			t.Errorf("%s is not stored any more; remove it from fates.go", kind)
		}
	}
}

// readSource returns the Go files below some directories, without tests.
func readSource(t *testing.T, dirs ...string) string {
	var all strings.Builder
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			all.Write(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all.String()
}
