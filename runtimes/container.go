package runtimes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	cri "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// Container is a running container.
type Container struct {
	Found
	ID          string // as passed to CNI plugins; for a pod, that of its sandbox
	NetNS       string // a path to its network namespace; "" with HostNetwork
	HostNetwork bool   // it uses the node's network namespace
	Interfaces  []string
	Addrs       []netip.Addr // that Docker or Podman assigned; they identify interfaces on overlay networks
	Resolvers   []string     // addresses; if nil, see [Resolvers]
	Search      []string     // the search list that Docker configured; nil if it is not known
	Since       time.Time    // when it was created or started; zero if unknown

	// RestartOf is when a container of Docker was created, if it is about to start and has run before.
	RestartOf time.Time

	// NetworkMode is "none" or "container:ID" for a container to which its engine gave no network of its own.
	NetworkMode string

	Published     []PublishedPort // by Docker, Podman or Nomad
	HostResolvers []netip.Addr    // that Docker may query for it from the host's network namespace
}

const (
	// maxAnswer limits the size of a list of pods, in bytes, as the kubelet does.
	maxAnswer = 16 << 20
	// listWait limits one listing of a runtime's pods.
	listWait = 10 * time.Second
)

// Pods lists the running pods of CRI runtimes, containers of nerdctl, Podman and Docker, and allocations of Nomad,
// except those for which known returns true. A pod is not listed while its CNI ADD is in progress.
//
// If some runtimes fail, it returns their errors together with the results of the others.
func (s *Sources) Pods(ctx context.Context, known func(id string) bool) ([]Container, error) {
	out := nomadAllocations(known)
	var errs []error
	for _, r := range s.cri {
		list, err := r.pods(ctx, known)
		if err != nil {
			errs = append(errs, fmt.Errorf("ask %s for its pods: %w", r.name, err))
		}
		out = append(out, list...)
		if r.name == "containerd" {
			ofNerdctl, err := containerd{r.socket}.nerdctl(ctx, known)
			if err != nil {
				errs = append(errs, fmt.Errorf("ask containerd for containers of nerdctl: %w", err))
			}
			out = append(out, ofNerdctl...)
		}
	}
	list, err := s.engineContainers(ctx, known)
	return append(out, list...), errors.Join(append(errs, err)...)
}

// FirstContainer returns when the oldest container of a pod was created, including those that have ended. It is zero if no
// CRI runtime has one.
func (s *Sources) FirstContainer(ctx context.Context, pod string) (time.Time, error) {
	var errs []error
	for _, r := range s.cri {
		created, err := r.firstContainer(ctx, pod)
		if !created.IsZero() {
			return created, nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("ask %s for its containers: %w", r.name, err))
		}
	}
	return time.Time{}, errors.Join(errs...)
}

// podRuntime is a runtime that implements the Container Runtime Interface.
type podRuntime struct{ name, socket string }

func (r podRuntime) pods(ctx context.Context, known func(id string) bool) ([]Container, error) {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	conn, err := dial(ctx, r.socket)
	if err != nil || conn == nil {
		return nil, err
	}
	defer conn.Close()
	client := cri.NewRuntimeServiceClient(conn)
	ready := &cri.PodSandboxStateValue{State: cri.PodSandboxState_SANDBOX_READY}
	list, err := client.ListPodSandbox(ctx, &cri.ListPodSandboxRequest{Filter: &cri.PodSandboxFilter{State: ready}})
	switch {
	case status.Code(err) == codes.Unimplemented: // a containerd that only serves Docker
		return nil, nil
	case err != nil:
		return nil, err
	}
	var out []Container
	var errs []error
	for _, pod := range list.GetItems() {
		if known(pod.GetId()) {
			continue
		}
		c := r.describe(pod)
		err := readPodNetwork(ctx, client, &c)
		if status.Code(err) == codes.NotFound {
			continue // it ended meanwhile
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("pod %s/%s: %w", c.Namespace, c.Name, err))
			continue
		}
		out = append(out, c)
	}
	return out, errors.Join(errs...)
}

func (r podRuntime) firstContainer(ctx context.Context, pod string) (first time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	conn, err := dial(ctx, r.socket)
	if err != nil || conn == nil {
		return first, err
	}
	defer conn.Close()
	request := &cri.ListContainersRequest{Filter: &cri.ContainerFilter{PodSandboxId: pod}}
	list, err := cri.NewRuntimeServiceClient(conn).ListContainers(ctx, request)
	if status.Code(err) == codes.Unimplemented { // a containerd that only serves Docker
		return first, nil
	}
	for _, c := range list.GetContainers() {
		if created := time.Unix(0, c.GetCreatedAt()); first.IsZero() || created.Before(first) {
			first = created
		}
	}
	return first, err
}

// describe converts a listed pod, which has no information about its network.
func (r podRuntime) describe(pod *cri.PodSandbox) Container {
	return Container{
		ID:    pod.GetId(),
		Since: time.Unix(0, pod.GetCreatedAt()),
		Found: Found{
			Labels:    UserLabels(pod.GetLabels()),
			Namespace: pod.GetMetadata().GetNamespace(),
			Name:      pod.GetMetadata().GetName(),
			Source:    r.name,
		},
	}
}

// readPodNetwork sets HostNetwork or NetNS from the status of a pod.
func readPodNetwork(ctx context.Context, client cri.RuntimeServiceClient, c *Container) error {
	response, err := client.PodSandboxStatus(ctx, &cri.PodSandboxStatusRequest{PodSandboxId: c.ID, Verbose: true})
	if err != nil {
		return err
	}
	options := response.GetStatus().GetLinux().GetNamespaces().GetOptions()
	c.HostNetwork = options.GetNetwork() == cri.NamespaceMode_NODE
	if !c.HostNetwork {
		c.NetNS, err = namespaceOfPod(response.GetInfo()["info"])
	}
	return err
}

// namespaceOfPod returns the path of a pod's network namespace from the verbose status of containerd or CRI-O.
func namespaceOfPod(info string) (string, error) {
	var sandbox struct {
		PID         int `json:"pid"`
		RuntimeSpec struct {
			Linux struct {
				Namespaces []struct{ Type, Path string }
			}
		}
	}
	if err := json.Unmarshal([]byte(info), &sandbox); err != nil {
		return "", fmt.Errorf("its status has no readable info: %w", err)
	}
	for _, ns := range sandbox.RuntimeSpec.Linux.Namespaces {
		if ns.Type == "network" && ns.Path != "" {
			return ns.Path, nil
		}
	}
	if sandbox.PID > 0 {
		return fmt.Sprintf("/proc/%d/ns/net", sandbox.PID), nil
	}
	return "", errors.New("its status names no network namespace")
}
