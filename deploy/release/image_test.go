package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// smallPrograms returns a folder in which the CNI plugin stands in for all programs.
func smallPrograms(t *testing.T) string {
	t.Helper()
	built := t.TempDir()
	if err := goTool("../..", platform{"linux", runtime.GOARCH}, "build", "-o", built+"/", "./cmd/bulkhead-cni"); err != nil {
		t.Fatal(err)
	}
	for _, p := range programs {
		if p != "bulkhead-cni" {
			if err := os.Link(filepath.Join(built, "bulkhead-cni"), filepath.Join(built, p)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return built
}

// TestImage: the archive is a valid image for each architecture, and made twice it has the same bytes.
func TestImage(t *testing.T) {
	built := smallPrograms(t)
	r := release{version: "v1.2.3+meta", date: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	builds := map[string]string{"amd64": built, "arm64": built}
	first, err := imageArchive("../..", builds, r)
	if err != nil {
		t.Fatal(err)
	}
	second, err := imageArchive("../..", builds, r)
	if err != nil || sha256.Sum256(first) != sha256.Sum256(second) {
		t.Errorf("made again it differs, %v", err)
	}
	dir := t.TempDir()
	unpack(t, first, dir)
	p, err := layout.FromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	index, err := p.ImageIndex()
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Index(index); err != nil {
		t.Error(err)
	}
	top, err := index.IndexManifest()
	if err != nil || top.Manifests[0].Annotations["io.containerd.image.name"] != repository+":v1.2.3-meta" {
		t.Errorf("%+v, %v", top, err)
	}
	inner, err := index.ImageIndex(top.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	images, err := inner.IndexManifest()
	if err != nil || len(images.Manifests) != 2 || images.Manifests[1].Platform.Architecture != "arm64" {
		t.Errorf("%+v, %v", images, err)
	}
	layer, err := imageLayer("../..", built, r)
	if err != nil {
		t.Fatal(err)
	}
	contents, err := layer.Uncompressed()
	if err != nil {
		t.Fatal(err)
	}
	defer contents.Close()
	if data, err := io.ReadAll(contents); err != nil || !bytes.Contains(data, []byte("usr/share/doc/bulkhead/"+noticesFile)) {
		t.Errorf("the image lacks %s: %v", noticesFile, err)
	}
	bom, err := sbom(built, r)
	if err != nil || !json.Valid(bom) || !bytes.Contains(bom, []byte("pkg:golang/github.com/containernetworking/cni@")) || !strings.Contains(string(bom), "v1.2.3+meta") {
		t.Errorf("list of modules: %v\n%s", err, bom)
	}
}
