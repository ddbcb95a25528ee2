package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/blakesmith/ar"
	"github.com/sassoftware/go-rpmutils"
)

// TestPackages: both packages install the manual pages, and completions where each shell of their distributions looks
// for them; what is installed is what the program prints.
func TestPackages(t *testing.T) {
	built, assetsDir := t.TempDir(), t.TempDir()
	for _, p := range programs { // a package takes them as they are
		if err := os.WriteFile(filepath.Join(built, p), []byte(p), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	r := release{version: "v1.2.3", date: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	sources, err := buildAssets("../..", assetsDir, r)
	if err != nil {
		t.Fatal(err)
	}
	for format, unpack := range map[string]func(*testing.T, []byte) map[string][]byte{"deb": unpackDeb, "rpm": unpackRPM} {
		data, err := pack(format, runtime.GOARCH, "../..", built, assetsDir, sources, r)
		if err != nil {
			t.Fatal(err)
		}
		files := unpack(t, data)
		if notices := filepath.Join(filepath.Dir(formats[format].license), noticesFile); !bytes.Contains(files[notices], []byte("elkjs")) {
			t.Errorf("%s: %s lacks the license of elkjs", format, notices)
		}
		for _, command := range []string{"bulkhead", "bulkhead policy apply", "bulkhead alerts allow", "bulkhead audit verify", "bulkheadd holder", "bulkhead-lab up"} {
			page := strings.ReplaceAll(command, " ", "-")
			text := gunzip(t, files["/usr/share/man/man1/"+page+".1.gz"])
			if !bytes.Contains(text, []byte(".TH ")) || !bytes.Contains(text, []byte(strings.ReplaceAll(command, "-", `\-`))) {
				t.Errorf("%s: manual page %s: %.80q", format, page, text)
			}
		}
		for place, shell := range map[string]string{"/usr/share/bash-completion/completions/bulkhead": "bash", formats[format].zsh: "zsh",
			"/usr/share/fish/vendor_completions.d/bulkhead.fish": "fish"} {
			want, err := exec.Command(filepath.Join(assetsDir, "bulkhead"), "completion", shell).Output()
			if err != nil || len(want) == 0 || !bytes.Equal(files[place], want) {
				t.Errorf("%s: %s has %d bytes, want the %d that bulkhead completion %s prints, %v", format, place, len(files[place]), len(want), shell, err)
			}
		}
	}
}

func gunzip(t *testing.T, data []byte) []byte {
	t.Helper()
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Errorf("%d bytes: %v", len(data), err)
		return nil
	}
	text, err := io.ReadAll(z)
	if err != nil {
		t.Error(err)
	}
	return text
}

// unpackDeb gives the files of a deb, which is an ar archive of tar archives.
func unpackDeb(t *testing.T, data []byte) map[string][]byte {
	t.Helper()
	out := map[string][]byte{}
	for members := ar.NewReader(bytes.NewReader(data)); ; {
		m, err := members.Next()
		if err != nil {
			t.Fatalf("no data.tar.gz: %v", err)
		}
		if strings.TrimSuffix(m.Name, "/") != "data.tar.gz" {
			continue
		}
		inner, err := io.ReadAll(members)
		if err != nil {
			t.Fatal(err)
		}
		for files := tar.NewReader(bytes.NewReader(gunzip(t, inner))); ; {
			h, err := files.Next()
			if errors.Is(err, io.EOF) {
				return out
			}
			if err == nil {
				out[strings.TrimPrefix(h.Name, ".")], err = io.ReadAll(files)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func unpackRPM(t *testing.T, data []byte) map[string][]byte {
	t.Helper()
	p, err := rpmutils.ReadRpm(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	files, err := p.PayloadReaderExtended()
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]byte{}
	for {
		f, err := files.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}
		if files.IsLink() {
			continue
		}
		if out[f.Name()], err = io.ReadAll(files); err != nil {
			t.Fatal(err)
		}
	}
}
