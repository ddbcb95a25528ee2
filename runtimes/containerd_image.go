package runtimes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	containers "github.com/containerd/containerd/api/services/containers/v1"
	content "github.com/containerd/containerd/api/services/content/v1"
	images "github.com/containerd/containerd/api/services/images/v1"
	"google.golang.org/grpc"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// identifyRecord describes a container of containerd that is no pod. ctx names its namespace.
func identifyRecord(ctx context.Context, cc grpc.ClientConnInterface, record *containers.Container) Found {
	c := naming.Container{Labels: record.GetLabels(), Image: record.GetImage(), Nerdctl: true}
	var err error
	c.Inherited, err = inheritedKeys(ctx, cc, record)
	own := func(key string) string {
		if slices.Contains(c.Inherited, key) {
			return ""
		}
		return c.Labels[key]
	}

	c.Name = cmp.Or(own(podName), c.Labels[nerdctlName]) // nerdctl overrides its own labels
	found := foundOf(c, err)
	found.Namespace = own(podNamespace)
	return found
}

// inheritedKeys is [naming.InheritedKeys] for a container of containerd.
func inheritedKeys(ctx context.Context, cc grpc.ClientConnInterface, record *containers.Container) ([]string, error) {
	if record.GetImage() == "" { // it has only a root file system
		return []string{}, nil
	}
	image, err := images.NewImagesClient(cc).Get(ctx, &images.GetImageRequest{Name: record.GetImage()})
	if unknown(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	read := func(digest string) ([]byte, error) { return readBlob(ctx, cc, digest) }
	return naming.InheritedKeys(record.GetLabels(), image.GetImage().GetTarget().GetDigest(), read)
}

// readBlob returns a document of containerd's content store, or nil if it is not stored.
func readBlob(ctx context.Context, cc grpc.ClientConnInterface, digest string) (blob []byte, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the stream
	stream, err := content.NewContentClient(cc).Read(ctx, &content.ReadContentRequest{Digest: digest})
	for err == nil && len(blob) <= maxInspect {
		var part *content.ReadContentResponse
		part, err = stream.Recv()
		blob = append(blob, part.GetData()...)
	}
	switch {
	case errors.Is(err, io.EOF):
		return blob, nil
	case unknown(err):
		return nil, nil
	case err == nil:
		return nil, fmt.Errorf("%s: more than %d bytes", digest, maxInspect)
	}
	return nil, err
}
