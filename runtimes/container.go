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

// Container is one that runs, with the network that it has already.
type Container struct {
	Found
	ID          string // as its runtime tells CNI: a pod's is that of its sandbox
	NetNS       string // a path to its network namespace; "" with HostNetwork
	HostNetwork bool   // it shares the node's
	Interfaces  []string
	Addrs       []netip.Addr // that Docker or Podman assigned; they identify interfaces on overlay networks
	Resolvers   []string     // addresses; nil: as the runtime has written them down
	Since       time.Time    // when it was made; zero: not known

	Published      []PublishedPort // by Docker or Podman
	ResolvesOnHost bool            // Docker forwards its DNS queries from the host's network namespace
}

const (
	// maxAnswer is what a list of pods may take, in bytes; a kubelet allows as much.
	maxAnswer = 16 << 20
	// listWait bounds one look at a runtime's pods.
	listWait = 10 * time.Second
)

// Pods lists what runs, but those whose id is known: pods of the runtimes with a CRI, containers of nerdctl,
// Podman and Docker, and allocations of Nomad. During an ADD the pod that it is for is not among them.
//
// Errors: of the runtimes that could not tell, beside what the others did.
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
			if list, err = (containerd{r.socket}).nerdctl(ctx, known); err != nil {
				errs = append(errs, fmt.Errorf("ask containerd for containers of nerdctl: %w", err))
			}
			out = append(out, list...)
		}
	}
	list, err := s.engineContainers(ctx, known)
	return append(out, list...), errors.Join(append(errs, err)...)
}

// podRuntime is a runtime that speaks the Container Runtime Interface.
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
	list, err := client.ListPodSandbox(ctx, &cri.ListPodSandboxRequest{Filter: &cri.PodSandboxFilter{
		State: &cri.PodSandboxStateValue{State: cri.PodSandboxState_SANDBOX_READY}}})
	switch {
	case status.Code(err) == codes.Unimplemented: // a containerd that serves Docker alone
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
		c := Container{ID: pod.GetId(), Since: time.Unix(0, pod.GetCreatedAt()), Found: Found{Labels: ofContainer(pod.GetLabels()),
			Namespace: pod.GetMetadata().GetNamespace(), Name: pod.GetMetadata().GetName(), Source: r.name}}
		answer, err := client.PodSandboxStatus(ctx, &cri.PodSandboxStatusRequest{PodSandboxId: c.ID, Verbose: true})
		if status.Code(err) == codes.NotFound {
			continue // it ended meanwhile
		}
		if err == nil {
			c.HostNetwork = answer.GetStatus().GetLinux().GetNamespaces().GetOptions().GetNetwork() == cri.NamespaceMode_NODE
			if !c.HostNetwork {
				c.NetNS, err = namespaceOfPod(answer.GetInfo()["info"])
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("pod %s/%s: %w", c.Namespace, c.Name, err))
			continue
		}
		out = append(out, c)
	}
	return out, errors.Join(errs...)
}

// namespaceOfPod reads where a pod's network namespace is, from what containerd and CRI-O tell when they are
// asked for more than CRI has fields for.
func namespaceOfPod(info string) (string, error) {
	var more struct {
		PID         int `json:"pid"`
		RuntimeSpec struct {
			Linux struct {
				Namespaces []struct{ Type, Path string }
			}
		}
	}
	if err := json.Unmarshal([]byte(info), &more); err != nil {
		return "", fmt.Errorf("its status has no readable info: %w", err)
	}
	for _, ns := range more.RuntimeSpec.Linux.Namespaces {
		if ns.Type == "network" && ns.Path != "" {
			return ns.Path, nil
		}
	}
	if more.PID > 0 {
		return fmt.Sprintf("/proc/%d/ns/net", more.PID), nil
	}
	return "", errors.New("its status names no network namespace")
}
