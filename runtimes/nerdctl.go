package runtimes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	containers "github.com/containerd/containerd/api/services/containers/v1"
	namespaces "github.com/containerd/containerd/api/services/namespaces/v1"
	tasks "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types/task"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// nerdctlNetworks is the label in which nerdctl stores a container's networks, as JSON.
const nerdctlNetworks = "nerdctl/networks"

// nerdctlRoot has a folder for each containerd that nerdctl was used with.
var nerdctlRoot = "/var/lib/nerdctl"

// nerdctl lists the running containers of nerdctl whose ID is not known. CRI does not list them.
func (c containerd) nerdctl(ctx context.Context, known func(id string) bool) ([]Container, error) {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	cc, err := dial(ctx, c.socket)
	if err != nil || cc == nil {
		return nil, err
	}
	defer cc.Close()
	list, err := namespaces.NewNamespacesClient(cc).List(ctx, &namespaces.ListNamespacesRequest{})
	if err != nil {
		return nil, err
	}
	var out []Container
	var errs []error
	all := list.GetNamespaces()
	for _, ns := range all[:min(len(all), maxNamespaces)] {
		if ns.GetName() == kubernetes {
			continue
		}
		found, err := nerdctlIn(ctx, cc, ns.GetName(), known)
		if err != nil {
			errs = append(errs, fmt.Errorf("namespace %s: %w", ns.GetName(), err))
		}
		out = append(out, found...)
	}
	return out, errors.Join(errs...)
}

// nerdctlIn lists the running containers of one containerd namespace whose ID is not known.
func nerdctlIn(ctx context.Context, cc grpc.ClientConnInterface, namespace string, known func(id string) bool) ([]Container, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, "containerd-namespace", namespace)
	request := &containers.ListContainersRequest{Filters: []string{`labels."` + nerdctlNetworks + `"`}}
	list, err := containers.NewContainersClient(cc).List(ctx, request)
	if err != nil {
		return nil, err
	}
	isKnown := func(c *containers.Container) bool { return known(namespace + "-" + c.GetID()) }
	unknown := slices.DeleteFunc(list.GetContainers(), isKnown)
	if len(unknown) == 0 {
		return nil, nil
	}
	taskList, err := tasks.NewTasksClient(cc).List(ctx, &tasks.ListTasksRequest{})
	if err != nil {
		return nil, err
	}
	var out []Container
	for _, c := range unknown {
		process := runningTask(taskList.GetTasks(), c.GetID())
		network, ok := nerdctlNetwork(c.GetLabels())
		if process == nil || !ok {
			continue
		}
		found := identifyRecord(ctx, cc, c)
		found.Source = "nerdctl"
		out = append(out, Container{
			Found:       found,
			ID:          namespace + "-" + c.GetID(),
			NetNS:       fmt.Sprintf("/proc/%d/ns/net", process.GetPid()),
			HostNetwork: network == "host",
			Since:       c.GetCreatedAt().AsTime(),
		})
	}
	return out, nil
}

// runningTask returns the task of a container if it is running, or nil.
func runningTask(list []*task.Process, id string) *task.Process {
	for _, t := range list {
		if t.GetID() == id && t.GetStatus() == task.Status_RUNNING {
			return t
		}
	}
	return nil
}

// nerdctlNetwork returns the first network in a container's labels. ok is false if it has none, or shares that of another
// container.
func nerdctlNetwork(labels map[string]string) (network string, ok bool) {
	var networks []string
	if err := json.Unmarshal([]byte(labels[nerdctlNetworks]), &networks); err != nil || len(networks) == 0 {
		return "", false
	}
	network = networks[0]
	return network, network != "none" && !strings.HasPrefix(network, "container:")
}

// nerdctlResolvConf returns the possible paths of the resolv.conf of a container with the ID "namespace-id".
func nerdctlResolvConf(id string) (paths []string) {
	dash := strings.LastIndexByte(id, '-')
	if dash < 0 {
		return nil
	}
	namespace := id[:dash]
	container := id[dash+1:]
	roots, _ := os.ReadDir(nerdctlRoot) // most hosts have no such directory
	for _, r := range roots {
		paths = append(paths, filepath.Join(nerdctlRoot, r.Name(), "containers", namespace, container, "resolv.conf"))
	}
	return paths
}
