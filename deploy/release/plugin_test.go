package main

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestParsePlatforms(t *testing.T) {
	for list, want := range map[string]string{
		"":                                     fmt.Sprint(platforms),
		"linux/arm64":                          "[linux/arm64]",
		"darwin/arm64,linux/amd64 linux/amd64": "[linux/amd64 darwin/arm64]",
		"linux":                                `platform "linux": want one of [linux/amd64 `,
	} {
		parsed, err := parsePlatforms(list)
		got := fmt.Sprint(parsed)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", list, got, want)
		}
	}
}

// TestKrewManifest does what krew does: it finds each archive, verifies its checksum and runs the named file.
func TestKrewManifest(t *testing.T) {
	plugins, files := map[platform]string{}, map[string][]byte{}
	for _, p := range platforms {
		plugins[p] = filepath.Join(t.TempDir(), "bulkhead")
		if err := os.WriteFile(plugins[p], []byte(p.String()), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := pluginFiles("../..", plugins, release{version: "v1.2.3"}, files); err != nil {
		t.Fatal(err)
	}
	var manifest struct {
		Spec struct {
			Version   string
			Platforms []struct {
				Selector         struct{ MatchLabels struct{ OS, Arch string } }
				URI, SHA256, Bin string
			}
		}
	}
	if err := yaml.Unmarshal(files["krew-bulkhead.yaml"], &manifest); err != nil || manifest.Spec.Version != "v1.2.3" || len(manifest.Spec.Platforms) != len(platforms) {
		t.Fatalf("%v:\n%s", err, files["krew-bulkhead.yaml"])
	}
	for _, p := range manifest.Spec.Platforms {
		data, on := files[path.Base(p.URI)], p.Selector.MatchLabels
		if sum := fmt.Sprintf("%x", sha256.Sum256(data)); sum != p.SHA256 {
			t.Errorf("%s has the checksum %s, want %s", p.URI, sum, p.SHA256)
		}
		dir := unpackGzip(t, data)
		if text, err := os.ReadFile(filepath.Join(dir, noticesFile)); !bytes.Contains(text, []byte("elkjs")) {
			t.Errorf("%s lacks the license of elkjs: %v", p.URI, err)
		}
		program, err := os.ReadFile(filepath.Join(dir, p.Bin))
		if string(program) != on.OS+"/"+on.Arch || strings.HasSuffix(p.Bin, ".exe") != (on.OS == "windows") {
			t.Errorf("%s in %s is %q: %v", p.Bin, p.URI, program, err)
		}
	}
}

func unpackGzip(t *testing.T, data []byte) (dir string) {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(r)
	}
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	unpack(t, data, dir)
	return dir
}
