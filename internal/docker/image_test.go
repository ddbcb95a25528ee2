package docker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

func TestImageIsReadFromEachStore(t *testing.T) {
	defer func(dir string) { systemContainerd = dir }(systemContainerd)
	const config = `{"config":{"Labels":{"app":"db","tier":"other"}}}`
	for store, want := range map[string][]string{
		"docker/image/overlay2/imagedb/content":       {"app"},
		"docker/containerd/daemon/" + containerdBlobs: {"app"},
		"containerd/" + containerdBlobs:               {"app"},
		"elsewhere/" + containerdBlobs:                nil,
	} {
		root := t.TempDir()
		systemContainerd = filepath.Join(root, "containerd")
		blobs := map[string]string{"0a": config}
		if strings.HasSuffix(store, containerdBlobs) { // the ID is that of the index
			blobs = map[string]string{"0a": `{"manifests":[{"digest":"sha256:0b"}]}`, "0b": `{"config":{"digest":"sha256:0c"}}`, "0c": config}
		}
		dir := filepath.Join(root, store, "sha256")
		for name, text := range blobs {
			if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}

		c := container{Image: "sha256:0a", dir: filepath.Join(root, "docker/containers/c1")}
		c.Config.Labels = map[string]string{"app": "db", "tier": "data"}
		details, err := c.withImage().runtimeConfig()
		got, _ := naming.DockerContainer(details)
		if err != nil || !slices.Equal(got.Inherited, want) || (got.Inherited == nil) != (want == nil) {
			t.Errorf("%s: got %#v, %v; want %#v", store, got.Inherited, err, want)
		}
	}
}
