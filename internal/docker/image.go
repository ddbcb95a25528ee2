package docker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// The configuration of an image is read from Docker's files, because dockerd does not answer while it starts the containers
// at boot, and because the emergency switch needs the same facts without a daemon.

// containerdBlobs is the content store below a root directory of containerd.
const containerdBlobs = "io.containerd.content.v1.content/blobs"

// systemContainerd is the root directory of a containerd that dockerd has not started itself. Tests change it.
var systemContainerd = "/var/lib/containerd"

// digestPattern matches a digest, which names a file.
var digestPattern = regexp.MustCompile(`^([a-z0-9]+):([0-9a-f]+)$`)

// withImage sets Inherited to the keys of the labels that a container has from its image. It stays nil if the image is not
// found, in which case the daemon asks dockerd.
func (c container) withImage() container {
	if len(c.Config.Labels) == 0 {
		c.Inherited = []string{}
		return c
	}

	// Docker keeps images in a store of its own, or in that of containerd.
	dataRoot := filepath.Dir(filepath.Dir(c.dir))
	stores := []string{filepath.Join(dataRoot, "containerd/daemon", containerdBlobs), filepath.Join(systemContainerd, containerdBlobs)}
	drivers, _ := os.ReadDir(filepath.Join(dataRoot, "image")) // the store of containerd does not need it
	for _, driver := range drivers {
		stores = append(stores, filepath.Join(dataRoot, "image", driver.Name(), "imagedb/content"))
	}
	c.Inherited, _ = naming.InheritedKeys(c.Config.Labels, c.Image, func(digest string) ([]byte, error) { return readBlob(stores, digest) })
	return c
}

// readBlob returns a document from the first store that has it, or nil.
func readBlob(stores []string, digest string) ([]byte, error) {
	m := digestPattern.FindStringSubmatch(digest)
	if m == nil {
		return nil, nil
	}
	for _, store := range stores {
		text, err := readFile(filepath.Join(store, m[1], m[2]), maxFile)
		if len(text) == maxFile { // a truncated configuration would seem to have no labels
			return nil, fmt.Errorf("%s: more than %d bytes", digest, maxFile)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return text, err
		}
	}
	return nil, nil
}
