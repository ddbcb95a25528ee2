package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

func TestSupportBundleNamesItsFileInJSON(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "bundle.tar.gz")
	args := []string{"support-bundle", file, "-o", "json", "--socket", filepath.Join(dir, "absent.sock"), "--cni-conf-dir", dir}
	var stdout, stderr bytes.Buffer
	if code := run(t.Context(), args, nil, &stdout, &stderr); code != 0 {
		t.Fatalf("got exit code %d, want 0: %s", code, &stderr)
	}

	var result struct{ File string }
	if err := json.Unmarshal(stdout.Bytes(), &result); err != nil || result.File != file {
		t.Errorf("got %q (%v), want JSON with the file %s", &stdout, err, file)
	}
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
}
