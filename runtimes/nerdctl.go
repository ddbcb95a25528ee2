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

func nerdctlIn(ctx context.Context, cc grpc.ClientConnInterface, namespace string, known func(id string) bool) ([]Container, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, "containerd-namespace", namespace)
	list, err := containers.NewContainersClient(cc).List(ctx, &containers.ListContainersRequest{Filters: []string{`labels."` + nerdctlNetworks + `"`}})
	if err != nil {
		return nil, err
	}
	unknown := slices.DeleteFunc(list.GetContainers(), func(c *containers.Container) bool { return known(namespace + "-" + c.GetID()) })
	if len(unknown) == 0 {
		return nil, nil
	}
	running, err := tasks.NewTasksClient(cc).List(ctx, &tasks.ListTasksRequest{})
	if err != nil {
		return nil, err
	}
	var out []Container
	for _, c := range unknown {
		at := slices.IndexFunc(running.GetTasks(), func(t *task.Process) bool { return t.GetID() == c.GetID() && t.GetStatus() == task.Status_RUNNING })
		var networks []string
		if at < 0 || json.Unmarshal([]byte(c.GetLabels()[nerdctlNetworks]), &networks) != nil || len(networks) == 0 ||
			networks[0] == "none" || strings.HasPrefix(networks[0], "container:") {
			continue // it has no network of its own
		}
		found, err := describe(c.GetLabels(), nil)
		if err != nil {
			return nil, err
		}
		found.Source = "nerdctl"
		out = append(out, Container{Found: found, ID: namespace + "-" + c.GetID(), NetNS: fmt.Sprintf("/proc/%d/ns/net", running.GetTasks()[at].GetPid()),
			HostNetwork: networks[0] == "host", Since: c.GetCreatedAt().AsTime()})
	}
	return out, nil
}

// nerdctlResolvConf returns the possible paths of the resolv.conf of a container with the ID "namespace-id".
func nerdctlResolvConf(id string) (places []string) {
	at := strings.LastIndexByte(id, '-')
	if at < 0 {
		return nil
	}
	roots, _ := os.ReadDir(nerdctlRoot) // most hosts have no such directory
	for _, r := range roots {
		places = append(places, filepath.Join(nerdctlRoot, r.Name(), "containers", id[:at], id[at+1:], "resolv.conf"))
	}
	return places
}
