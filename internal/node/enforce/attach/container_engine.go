package attach

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// enginePauses are the delays before each query to an engine about an unannounced change; the last one repeats. The
// first avoids querying for a container that is stopping. A change that the first three explain raises no alert.
var enginePauses = []time.Duration{500 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second}

// Engines that start containers without CRI, as package runtimes calls them.
const (
	fromPodman  = "podman"
	fromDocker  = "docker"
	fromNerdctl = "nerdctl"
	fromNomad   = "nomad"
)

// otherContainerds returns the sockets used by Kubernetes distributions, unless a socket is configured.
func otherContainerds(containerd string) []string {
	if containerd != cni.ContainerdSockets[0] {
		return nil
	}
	return cni.ContainerdSockets[1:]
}

// notCalled explains why a container started without rules.
func notCalled(source string) string {
	switch source {
	case fromPodman:
		return "Podman started it without Bulkhead's plugin or hook" // stored alerts are deduplicated by this text
	case fromDocker:
		return "Docker started it without waiting for its rules"
	case fromAPI:
		return "the Kubernetes API lists it, but neither bulkhead-cni nor a runtime has reported it"
	case fromNomad:
		return "its Nomad network does not call bulkhead-cni"
	}
	return "bulkhead-cni was not in the chain when it was created"
}

// SyncNetworks updates the interfaces of a workload from Podman or Docker. If the engine does not respond within
// UnannouncedWait, deleted interfaces are still removed, because their addresses may be reused.
func (h *Handler) SyncNetworks(ctx context.Context, w dataplane.Workload) {
	began := time.Now()
	for try := 0; ; try++ {
		pause := enginePauses[min(try, len(enginePauses)-1)]
		if !routine.Sleep(ctx, pause) {
			return
		}
		addrs, known, err := h.runtimes.Addresses(ctx, w.ID())
		late := time.Since(began) >= dataplane.UnannouncedWait
		answered := err == nil && known
		if answered || late {
			err = errors.Join(err, h.rewire(ctx, w, addrs))
			if err == nil {
				if w.Record().Engine == fromDocker { // it may have chosen other host ports
					h.docker.put(w.ID(), dockerEvent{})
					routine.Wake(h.docker.wake)
				}
				return
			}
		}
		w.Log().Debug("networks not known from its engine", "err", err)
	}
}

// rewire attaches the interfaces that hold an address which the engine gave the workload, and detaches those that
// are gone: neither in its namespace nor, with their other end, on the node.
func (h *Handler) rewire(ctx context.Context, w dataplane.Workload, addrs []netip.Addr) error {
	path := w.Record().NetNS
	present, err := hostnet.EngineInterfaces(path, overlayAddrs(w.Record(), addrs))
	if err != nil {
		return err
	}
	ns, err := hostnet.OpenNamespace(path)
	if err != nil {
		return err
	}
	defer ns.Close()
	full, err := hostnet.Interfaces(ns, present)
	if err != nil {
		return err
	}
	var assigned []api.CNIInterface
	for i, ifc := range full {
		if slices.ContainsFunc(ifc.Addrs, func(a netip.Addr) bool { return slices.Contains(addrs, a) }) {
			assigned = append(assigned, present[i])
		}
	}
	if len(assigned) > 0 {
		r := w.Record()
		found := runtimes.Found{Labels: r.RuntimeLabels, Namespace: r.Namespace, Name: r.Name, Source: "store"}
		req := api.CNIRequest{Command: "ADD", ContainerID: w.ID(), NetNS: path, Interfaces: assigned}
		if err := h.attach(ctx, attachment{CNIRequest: req, container: runtimes.Container{Found: found}}); err != nil {
			return err
		}
	}
	return h.detachGone(w, present)
}

// detachGone detaches the interfaces that are not in present and whose host end is gone. It returns an error if an
// interface has left the namespace but still has its host end.
func (h *Handler) detachGone(w dataplane.Workload, present []api.CNIInterface) error {
	moved := false
	// Unlike after a DEL, the workload stays when no interface is left: it may be connected to another network.
	h.dataplane.Update(w, "network", func(r *store.Workload) bool {
		kept := make([]store.Interface, 0, len(r.Interfaces))
		for _, i := range r.Interfaces {
			inNamespace := slices.ContainsFunc(present, func(p api.CNIInterface) bool { return p.Name == i.Name })
			if inNamespace {
				kept = append(kept, i)
			} else if !dataplane.HostEndGone(i) {
				moved = true
				kept = append(kept, i)
			}
		}
		changed := len(kept) < len(r.Interfaces)
		r.Interfaces = kept
		return changed
	})
	if moved { // either by the engine, which deletes it shortly, or by the container, in which case its guard stays
		return errors.New("an interface was moved to another namespace")
	}
	return nil
}

// isEngineInterface reports whether the container's engine created the named interface.
func isEngineInterface(c runtimes.Container, name string) bool {
	list, _ := hostnet.EngineInterfaces(c.NetNS, c.Addrs) // empty if the container has ended
	return slices.ContainsFunc(list, func(i api.CNIInterface) bool { return i.Name == name })
}

// overlayAddrs returns the addresses that may identify an overlay interface. Those of guarded interfaces do not: the
// container could copy them to an interface of its own.
func overlayAddrs(r store.Workload, assigned []netip.Addr) []netip.Addr {
	out := slices.Clone(assigned)
	for _, i := range r.Interfaces {
		if i.HostIndex != 0 {
			out = slices.DeleteFunc(out, func(a netip.Addr) bool { return slices.Contains(i.Addrs, a) })
		} else if !i.Found {
			out = append(out, i.Addrs...) // even if the engine does not respond
		}
	}
	return out
}
