package main

import (
	"bytes"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/breml/rootcerts/embedded"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// imageIndex returns the image for each architecture. builds has the folders of their programs.
func imageIndex(root string, builds map[string]string, r release) (v1.ImageIndex, error) {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, arch := range slices.Sorted(maps.Keys(builds)) {
		img, err := image(root, builds[arch], arch, r)
		if err != nil {
			return nil, err
		}
		descriptor := v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: descriptor})
	}
	return index, nil
}

// imageArchive returns the images as a tar of an OCI layout, which containerd, Podman, skopeo and crane read.
func imageArchive(root string, builds map[string]string, r release) ([]byte, error) {
	index, err := imageIndex(root, builds, r)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "bulkhead-image-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	p, err := layout.Write(dir, empty.Index)
	if err != nil {
		return nil, err
	}
	names := map[string]string{
		"org.opencontainers.image.ref.name": r.tag(),
		"io.containerd.image.name":          r.imageRepository() + ":" + r.tag(),
	}
	if err := p.AppendIndex(index, layout.WithAnnotations(names)); err != nil {
		return nil, err
	}
	var files []file
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		files = append(files, file{name, 0o644, data})
		return err
	})
	return archive(files, r.date), err
}

// imageLayer returns the only layer of the image. It has our programs and the CA certificates for webhooks, but no
// operating system.
func imageLayer(root, programs string, r release) (v1.Layer, error) {
	bom, err := sbom(programs, r)
	if err != nil {
		return nil, err
	}
	notices, err := os.ReadFile(filepath.Join(root, noticesSource))
	if err != nil {
		return nil, err
	}
	files := []file{
		{"etc/ssl/certs/ca-certificates.crt", 0o644, []byte(embedded.MozillaCACertificatesPEM())},
		{"usr/share/doc/bulkhead/sbom.cdx.json", 0o644, bom},
		{"usr/share/doc/bulkhead/" + noticesFile, 0o644, notices},
		{"tmp/", 0o1777, nil},
		{"run/", 0o755, nil},
		{"var/run", link, []byte("../run")}, // runtimes report the paths of namespaces below /var/run
	}
	for _, name := range []string{"bulkhead", "bulkheadd", "bulkhead-cni"} {
		data, err := os.ReadFile(filepath.Join(programs, name))
		if err != nil {
			return nil, err
		}
		files = append(files, file{"bin/" + name, 0o755, data})
	}
	data := archive(files, r.date)
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
}

// image returns the image of one architecture. programs is the folder of its programs.
func image(root, programs, arch string, r release) (v1.Image, error) {
	layer, err := imageLayer(root, programs, r)
	if err != nil {
		return nil, err
	}
	img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	history := v1.History{Created: v1.Time{Time: r.date}, CreatedBy: "bulkhead release"}
	img, err = mutate.Append(img, mutate.Addendum{Layer: layer, History: history})
	if err != nil {
		return nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS = "linux"
	config.Architecture = arch
	config.Created = v1.Time{Time: r.date}
	config.Config = v1.Config{
		Env:        []string{"PATH=/bin"},
		Entrypoint: []string{"bulkheadd"},
		Labels: map[string]string{
			"org.opencontainers.image.title":   "bulkhead",
			"org.opencontainers.image.version": r.version,
			"org.opencontainers.image.source":  r.homepage(), "org.opencontainers.image.licenses": "Apache-2.0",
		},
	}
	return mutate.ConfigFile(img, config)
}
