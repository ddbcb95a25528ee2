package runtimes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"

	containers "github.com/containerd/containerd/api/services/containers/v1"
	namespaces "github.com/containerd/containerd/api/services/namespaces/v1"
	sandboxes "github.com/containerd/containerd/api/services/sandbox/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
)

const (
	// kubernetes is the containerd namespace that CRI uses.
	kubernetes = "k8s.io"
	// maxNamespaces limits how many containerd namespaces are searched.
	maxNamespaces = 32
)

// The extensions that hold a pod's configuration: of the sandbox record in containerd 2.x, and of the container record
// in 1.x.
const (
	sandboxExtension   = "metadata"
	containerExtension = "io.cri-containerd.sandbox.metadata"
)

// containerd is a client of containerd's native API.
type containerd struct {
	socket string
}

// ask looks up the record of a container. Each query opens a new connection, so that a restart of containerd does not
// affect it. That takes about 3 ms, and a whole CNI ADD takes about 100 ms.
func (c containerd) ask(ctx context.Context, id string) (Found, bool, error) {
	cc, err := dial(ctx, c.socket)
	if err != nil || cc == nil {
		return Found{}, false, err
	}
	defer cc.Close()
	if f, known, err := inNamespace(ctx, cc, kubernetes, id); known || err != nil {
		return f, known, err
	}
	// It is not a pod. nerdctl and ctr use other namespaces.
	list, err := namespaces.NewNamespacesClient(cc).List(ctx, &namespaces.ListNamespacesRequest{})
	if err != nil {
		return Found{}, false, fmt.Errorf("namespaces: %w", err)
	}
	all := list.GetNamespaces()
	for _, ns := range all[:min(len(all), maxNamespaces)] {
		if ns.GetName() == kubernetes {
			continue
		}
		ids := []string{id}
		if bare, ok := strings.CutPrefix(id, ns.GetName()+"-"); ok && bare != "" {
			ids = append(ids, bare) // nerdctl and ctr pass "namespace-id" to CNI plugins
		}
		for _, id := range ids {
			if f, known, err := inNamespace(ctx, cc, ns.GetName(), id); known || err != nil {
				return f, known, err
			}
		}
	}
	return Found{}, false, nil
}

// dial connects to a runtime. It returns nil if nothing listens on the socket.
func dial(ctx context.Context, socket string) (*grpc.ClientConn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if notThere(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	_ = conn.Close() // this connection only checks the socket, because gRPC hides dial errors
	return grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)))
}

// inNamespace looks up the sandbox record (2.x), and then the container record (1.x, and containers outside pods).
func inNamespace(ctx context.Context, cc grpc.ClientConnInterface, namespace, id string) (Found, bool, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, "containerd-namespace", namespace)
	sandbox, err := sandboxes.NewStoreClient(cc).Get(ctx, &sandboxes.StoreGetRequest{SandboxID: id})
	if err == nil {
		s := sandbox.GetSandbox()
		f, err := describe(s.GetLabels(), s.GetExtensions()[sandboxExtension])
		return f, err == nil, err
	}
	if !unknown(err) {
		return Found{}, false, fmt.Errorf("sandbox: %w", err)
	}
	container, err := containers.NewContainersClient(cc).Get(ctx, &containers.GetContainerRequest{ID: id})
	if err == nil {
		c := container.GetContainer()
		if c.GetExtensions()[containerExtension] == nil {
			return identifyRecord(ctx, cc, c), true, nil
		}
		f, err := describe(c.GetLabels(), c.GetExtensions()[containerExtension])
		return f, err == nil, err
	}
	if !unknown(err) {
		return Found{}, false, fmt.Errorf("container: %w", err)
	}
	return Found{}, false, nil
}

// unknown reports whether containerd lacks the record or the service (1.6 has no sandbox store), or rejects the ID.
func unknown(err error) bool {
	return slices.Contains([]codes.Code{codes.NotFound, codes.Unimplemented, codes.InvalidArgument}, status.Code(err))
}

// podConfig is the relevant part of CRI's record of a pod.
//
// Source: internal/cri/store/sandbox/metadata.go of containerd 2, pkg/cri/store/sandbox/metadata.go of 1.6.
type podConfig struct {
	Metadata struct {
		Config struct {
			Metadata struct{ Name, Namespace string }
			Labels   map[string]string
		}
	}
}

// describe converts a record. A pod's configuration takes precedence, because the record's own labels include those of
// the pause image.
func describe(labels map[string]string, extension *anypb.Any) (Found, error) {
	if extension == nil {
		return Found{
			Labels:    UserLabels(labels),
			Namespace: labels[podNamespace],
			Name:      cmp.Or(labels[podName], labels[nerdctlName]),
		}, nil
	}
	var pod podConfig
	if err := json.Unmarshal(extension.GetValue(), &pod); err != nil {
		return Found{}, fmt.Errorf("the pod's record of type %q: %w", extension.GetTypeUrl(), err)
	}
	config := pod.Metadata.Config
	return Found{
		Labels:    UserLabels(config.Labels),
		Namespace: cmp.Or(config.Metadata.Namespace, config.Labels[podNamespace]),
		Name:      cmp.Or(config.Metadata.Name, config.Labels[podName]),
	}, nil
}
