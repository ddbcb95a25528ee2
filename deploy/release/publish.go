package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

// The media types of a chart in a registry: https://helm.sh/docs/topics/registries/#helm-chart-manifest
const (
	chartConfigType  types.MediaType = "application/vnd.cncf.helm.config.v1+json"
	chartContentType types.MediaType = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
)

// credentials are those of `docker login`.
var credentials = remote.WithAuthFromKeychain(authn.DefaultKeychain)

// checkVersion returns an error if the version to publish is not that of the checkout.
func checkVersion(root, published string) error {
	version, err := readVersion(root)
	if err == nil && published != "" && published != version {
		return fmt.Errorf("publish %s: %s contains %s; commit the new version, then tag that commit", published, versionFile, version)
	}
	return err
}

// publish pushes the image and then the chart that refers to it. It prints their names and digests as KEY=VALUE lines.
func publish(out io.Writer, root string, builds map[string]string, chart []byte, r release) error {
	if len(builds) == 0 {
		return errors.New("publish: the image needs a Linux platform")
	}
	index, err := imageIndex(root, builds, r)
	if err != nil {
		return err
	}
	imageTag, err := name.NewTag(r.imageRepository() + ":" + r.tag())
	if err != nil {
		return err
	}
	// Helm writes the + of a version as _ in a tag.
	chartVersion := strings.ReplaceAll(strings.TrimPrefix(r.version, "v"), "+", "_")
	chartTag, err := name.NewTag(r.chartRepository() + ":" + chartVersion)
	if err != nil {
		return err
	}
	imageDigest, err := push(imageTag, index)
	if err != nil {
		return err
	}
	manifest, err := uploadChart(chartTag.Repository, chart, r)
	if err != nil {
		return err
	}
	chartDigest, err := push(chartTag, manifest)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "image=%s\nimage-digest=%s\nchart=%s\nchart-digest=%s\n",
		imageTag.Repository, imageDigest, chartTag.Repository, chartDigest)
	return err
}

// push tags an artifact and returns its digest. It can be repeated, but never changes a published version.
func push(tag name.Tag, artifact remote.Taggable) (v1.Hash, error) {
	manifest, err := artifact.RawManifest()
	if err != nil {
		return v1.Hash{}, err
	}
	digest, _, err := v1.SHA256(bytes.NewReader(manifest))
	if err != nil {
		return v1.Hash{}, err
	}
	existing, err := remote.Head(tag, credentials)
	switch {
	case err == nil && existing.Digest != digest:
		return v1.Hash{}, fmt.Errorf("%s: already published with other content; raise the version", tag)
	case err != nil && !isAbsent(err):
		return v1.Hash{}, err
	}
	return digest, remote.Push(tag, artifact, credentials)
}

// isAbsent reports whether an error may mean that a tag does not exist. That includes status 403, because some registries
// deny reading a repository before its first push. If wrong credentials caused the status, the following push fails.
func isAbsent(err error) bool {
	var response *transport.Error
	return errors.As(err, &response) && (response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusForbidden)
}

// uploadChart uploads the metadata and the archive of a chart, and returns the manifest that refers to them.
func uploadChart(repo name.Repository, archive []byte, r release) (remote.Taggable, error) {
	c, err := loader.LoadArchive(bytes.NewReader(archive))
	if err != nil {
		return nil, err
	}
	metadata, err := json.Marshal(c.Metadata)
	if err != nil {
		return nil, err
	}
	config, err := uploadBlob(repo, static.NewLayer(metadata, chartConfigType))
	if err != nil {
		return nil, err
	}
	content, err := uploadBlob(repo, static.NewLayer(archive, chartContentType))
	if err != nil {
		return nil, err
	}
	return chartManifest{v1.Manifest{
		SchemaVersion: 2,
		MediaType:     types.OCIManifestSchema1,
		Config:        *config,
		Layers:        []v1.Descriptor{*content},
		Annotations:   map[string]string{"org.opencontainers.image.source": r.homepage()},
	}}, nil
}

func uploadBlob(repo name.Repository, blob v1.Layer) (*v1.Descriptor, error) {
	if err := remote.WriteLayer(repo, blob, credentials); err != nil {
		return nil, err
	}
	return partial.Descriptor(blob)
}

// chartManifest is a manifest whose blobs are already in the registry.
type chartManifest struct{ manifest v1.Manifest }

// RawManifest implements [remote.Taggable].
func (m chartManifest) RawManifest() ([]byte, error) { return json.Marshal(m.manifest) }

// MediaType sets the content type of the upload, which Helm requires to be that of OCI.
func (m chartManifest) MediaType() (types.MediaType, error) { return m.manifest.MediaType, nil }
