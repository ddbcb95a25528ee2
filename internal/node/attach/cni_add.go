package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// peersWait limits how long ADD waits until local peers know the new workload, which normally takes milliseconds. A
	// connection made earlier is denied.
	peersWait = 2 * time.Second

	// MaxLabels limits the labels of one request.
	MaxLabels = 256
)

// CNI executes a request of the plugin. Errors are [api.Error].
func (h *Handler) CNI(ctx context.Context, req api.CNIRequest) error {
	switch req.Command {
	case "ADD":
		return h.attach(ctx, attachment{CNIRequest: req, startSeen: true})
	case "DEL":
		if req.NetNS == "" && h.stillRuns(req.ContainerID) {
			return nil
		}
		h.dataplane.Remove(ctx, req.ContainerID, req.IfName, "DEL")
		return nil
	case "CHECK":
		return h.cniCheck(ctx, req)
	case "GC":
		h.cniGC(ctx, req.Network, req.Valid)
		return nil
	case "STATUS":
		return h.dataplane.Ready()
	}
	return apirow.Errorf(api.BadRequest, "command %q: want ADD, CHECK, DEL, GC or STATUS", req.Command)
}

// attachment is one ADD from any source.
type attachment struct {
	api.CNIRequest
	startSeen   bool           // the container does nothing before attach returns
	justStarted bool           // see [store.Workload]
	found       runtimes.Found // what its runtime says of it; without Source the runtimes are asked
}

// attach adds a workload, or another interface of one. It returns when the rules are active and local peers know it.
// It is idempotent.
func (h *Handler) attach(ctx context.Context, a attachment) error {
	req := a.CNIRequest
	if req.ContainerID == "" || req.NetNS == "" {
		return apirow.Errorf(api.BadRequest, "ADD wants containerID and netns")
	}
	if len(req.Interfaces) == 0 { // of an engine that calls no CNI plugin
		var err error
		if req.Interfaces, err = hostnet.RunningInterfaces(req.NetNS, nil); err != nil {
			return apirow.Errorf(api.BadRequest, "container %s: %w", req.ContainerID, err)
		}
	}
	if len(req.Interfaces) > dataplane.MaxInterfaces || len(req.Labels) > MaxLabels || len(req.Args) > MaxLabels {
		return apirow.Errorf(api.BadRequest, "ADD with %d interfaces, %d labels: limits %d, %d", len(req.Interfaces), len(req.Labels), dataplane.MaxInterfaces, MaxLabels)
	}
	if err := h.dataplane.Ready(); err != nil {
		return err
	}
	record, ns, err := h.describe(req)
	if err != nil {
		return err
	}
	defer ns.Close()
	record.StartSeen, record.JustStarted = a.startSeen, a.justStarted
	late := false
	if a.found.Source == "" {
		late = h.identify(ctx, a.CNIRequest, &record)
	} else {
		h.nameByRuntime(&record, req, a.found)
	}
	unresolved := h.findResolvers(&record)
	w, known, before, err := h.add(record)
	if err != nil {
		return err
	}
	awaitNodes := func(context.Context) {}
	if !known {
		awaitNodes = h.hooks.NotifyNodes(w, before)
	}
	awaitPeers, err := h.dataplane.Activate(ctx, w, before)
	if err != nil {
		if !known {
			h.dataplane.Remove(context.WithoutCancel(ctx), req.ContainerID, "", "ADD failed")
		}
		if errors.Is(err, dataplane.ErrWithdrawn) || errors.Is(err, firewall.ErrGone) {
			return apirow.Errorf(api.NotReady, "attach %s: %w; try again", w, err)
		}
		return apirow.Errorf(api.Internal, "attach %s: %w", w, err)
	}
	if w.Record().AwaitsLabels != "" && !known {
		h.releaseWhenIdentified(w, req)
	} else if late && record.AwaitsLabels == "" {
		h.awaitLabels(w, req)
	}
	if unresolved && !known {
		h.awaitResolvers(w)
	}
	wait, cancel := context.WithTimeout(ctx, peersWait)
	defer cancel()
	awaitPeers(wait)
	if wait.Err() != nil {
		w.Log().Warn("starts before all of its peers on this node know it", "took", peersWait)
	}
	awaitNodes(ctx)
	return nil
}

// describe builds the record of a request from kernel state. The caller closes the namespace.
func (h *Handler) describe(req api.CNIRequest) (store.Workload, *os.File, error) {
	ns, err := hostnet.OpenNamespace(req.NetNS)
	if err != nil {
		return store.Workload{}, nil, apirow.Errorf(api.BadRequest, "%w", err)
	}
	record, err := h.describeIn(ns, req)
	if err != nil {
		return store.Workload{}, nil, errors.Join(apirow.Errorf(api.BadRequest, "%w", err), ns.Close())
	}
	return record, ns, nil
}

func (h *Handler) describeIn(ns *os.File, req api.CNIRequest) (store.Workload, error) {
	cookie, err := netns.CookieFile(ns)
	if err != nil {
		return store.Workload{}, err
	}
	ifcs, err := hostnet.Interfaces(ns, req.Interfaces)
	if err != nil {
		return store.Workload{}, err
	}
	namespace, name := h.displayName(req)
	record := store.Workload{
		ID: req.ContainerID, Namespace: namespace, Name: name, Labels: maps.Clone(req.Labels),
		NetNS: req.NetNS, Cookie: cookie, Since: h.now(), StartSeen: true,
	}
	for i, ifc := range ifcs {
		record.Interfaces = append(record.Interfaces, store.NewInterface(ifc, req.Network))
		for _, g := range req.Interfaces[i].Gateways {
			a, err := hostnet.ParseAddr(g)
			if err != nil {
				return store.Workload{}, fmt.Errorf("gateway of %s: %w", ifc.Name, err)
			}
			record.Gateways = append(record.Gateways, a)
		}
	}
	for _, r := range req.Resolvers {
		a, err := hostnet.ParseAddr(r)
		if err != nil {
			return store.Workload{}, fmt.Errorf("resolver: %w", err)
		}
		record.Resolvers = append(record.Resolvers, a)
	}
	return record, nil
}

// displayName is namespace and name of a workload, from where runtimes put them: Kubernetes and
// containerd in CNI_ARGS and in labels, Podman only a name in CNI_ARGS, others nothing.
func (h *Handler) displayName(req api.CNIRequest) (namespace, name string) {
	namespace = cmp.Or(req.Args["K8S_POD_NAMESPACE"], req.Labels["io.kubernetes.pod.namespace"], h.cfg.Namespace)
	short := req.ContainerID
	if len(short) > 12 {
		short = short[:12]
	}
	name = cmp.Or(req.Args["K8S_POD_NAME"], req.Labels["io.kubernetes.pod.name"], short)
	return namespace, name
}
