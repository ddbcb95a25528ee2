package main

import (
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

// The tests publish without the credentials of the user.
func init() { credentials = remote.WithAuth(authn.Anonymous) }

// startRegistry starts an empty registry on loopback.
func startRegistry(t *testing.T) *httptest.Server {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	return server
}

// publishTo publishes the programs of builds, and returns the output.
func publishTo(t *testing.T, builds map[string]string, r release) (string, error) {
	t.Helper()
	chart, err := chartArchive(chartDir, r)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err = publish(&out, "../..", builds, chart, r)
	return out.String(), err
}

func TestPublish(t *testing.T) {
	host := startRegistry(t).Listener.Addr().String()
	built := smallPrograms(t)
	builds := map[string]string{"amd64": built, "arm64": built}
	r := release{origin: origin{registry: host, project: "Acme/Firewall"}, version: "v1.2.3+meta", date: time.Unix(0, 0)}
	out, err := publishTo(t, builds, r)
	if err != nil {
		t.Fatal(err)
	}

	imageName := host + "/acme/firewall:v1.2.3-meta"
	image := pull(t, imageName)
	chart := pull(t, host+"/acme/charts/bulkhead:1.2.3_meta")
	want := fmt.Sprintf("image=%[1]s/acme/firewall\nimage-digest=%[2]s\nchart=%[1]s/acme/charts/bulkhead\nchart-digest=%[3]s\n",
		host, image.Digest, chart.Digest)
	if out != want {
		t.Errorf("output:\n%swant:\n%s", out, want)
	}
	if chart.MediaType != types.OCIManifestSchema1 {
		t.Errorf("the chart is served as %s", chart.MediaType)
	}
	if index, err := image.ImageIndex(); err != nil {
		t.Error(err)
	} else if err := validate.Index(index); err != nil {
		t.Error(err)
	}
	if !strings.Contains(renderPulled(t, chart), "image: "+imageName+"\n") {
		t.Errorf("the chart's default image is not %s", imageName)
	}

	if again, err := publishTo(t, builds, r); err != nil || again != out {
		t.Errorf("a repeated run: %v\n%s", err, again)
	}
	r.date = r.date.Add(time.Hour)
	if _, err := publishTo(t, builds, r); err == nil || !strings.Contains(err.Error(), "already published") {
		t.Errorf("another commit with the same version: %v", err)
	}
	if pull(t, imageName).Digest != image.Digest {
		t.Error("the published image changed")
	}
}

func pull(t *testing.T, reference string) *remote.Descriptor {
	t.Helper()
	tag, err := name.NewTag(reference)
	if err != nil {
		t.Fatal(err)
	}
	artifact, err := remote.Get(tag)
	if err != nil {
		t.Fatal(err)
	}
	return artifact
}

// renderPulled returns the objects of a chart in a registry.
func renderPulled(t *testing.T, chart *remote.Descriptor) string {
	t.Helper()
	artifact, err := chart.Image()
	if err != nil {
		t.Fatal(err)
	}
	layers, err := artifact.Layers()
	if err != nil || len(layers) != 1 {
		t.Fatalf("%d layers: %v", len(layers), err)
	}
	content, err := layers[0].Compressed()
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	c, err := loader.LoadArchive(content)
	if err != nil {
		t.Fatal(err)
	}
	text, err := render(c, nil, kubeVersion)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestCheckVersion(t *testing.T) {
	root := t.TempDir()
	path := filepath.Join(root, versionFile)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("v1.2.3\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for published, accepted := range map[string]bool{"": true, "v1.2.3": true, "v1.2.4": false, "1.2.3": false} {
		if err := checkVersion(root, published); (err == nil) != accepted {
			t.Errorf("publish %q: %v", published, err)
		}
	}
}
