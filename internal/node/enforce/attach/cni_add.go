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
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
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
		if req.NetNS == "" && h.stillRuns(req.ContainerID) { // nerdctl sends another DEL after it has stopped the container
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
	startSeen   bool               // the container does nothing before attach returns
	justStarted bool               // see [store.Workload]
	container   runtimes.Container // as its runtime describes it; without Source, the runtimes are queried
	answerDue   time.Time          // when the runtime stops waiting; zero except for NRI
}

// plan is an attachment whose workload is identified but has no rules yet.
type plan struct {
	req        api.CNIRequest
	record     store.Workload
	ns         *os.File      // activate closes it
	generation uint64        // of the identity index, before the workload was in it
	late       bool          // no runtime knows its labels yet
	unresolved time.Duration // how long its runtime may take to write its resolvers; zero if it has
	ofPodman   bool          // Podman knows it, or its hook has sent it
	postponed  bool          // see [Handler.canPostpone]
	answerDue  time.Time     // see [attachment]
}

// attach adds a workload, or another interface of one. It returns when the rules are active and local peers know it.
// It is idempotent.
func (h *Handler) attach(ctx context.Context, a attachment) error {
	p, err := h.prepare(ctx, a)
	if err != nil {
		return err
	}
	if p.postponed {
		return p.ns.Close()
	}
	p.generation = h.index.Generation() // identifying may have taken seconds
	return h.activate(ctx, p)
}

// prepare validates an attachment and identifies its workload.
func (h *Handler) prepare(ctx context.Context, a attachment) (p *plan, err error) {
	if a.ContainerID == "" || a.NetNS == "" {
		return nil, apirow.Errorf(api.BadRequest, "ADD wants containerID and netns")
	}
	sent := a.CNIRequest // the request before complete adds interfaces; their absence identifies the OCI hook
	if err := a.complete(); err != nil {
		return nil, apirow.Errorf(api.BadRequest, "container %s: %w", a.ContainerID, err)
	}
	req := a.CNIRequest
	if len(req.Interfaces) > dataplane.MaxInterfaces || len(req.Labels) > MaxLabels || len(req.Args) > MaxLabels {
		return nil, apirow.Errorf(api.BadRequest, "ADD with %d interfaces, %d labels: limits %d, %d",
			len(req.Interfaces), len(req.Labels), dataplane.MaxInterfaces, MaxLabels)
	}
	if err := h.dataplane.Ready(); err != nil {
		return nil, err
	}
	p = &plan{req: req, generation: h.index.Generation(), answerDue: a.answerDue}
	if p.record, p.ns, err = h.describe(req); err != nil {
		return nil, err
	}
	p.record.StartSeen = a.startSeen
	p.record.JustStarted = a.justStarted
	p.record.OnlyRestarted = h.isOnlyRestart(&a)
	if !a.startSeen {
		p.record.Started = a.container.Since
	}
	if a.startSeen && a.container.ImagePending && h.docker.isConnected() { // dockerd does not answer while it starts
		if found, ok := h.runtimes.DockerIdentify(ctx, req.RuntimeConfig); ok {
			a.container.Found = found
		}
	}
	if a.container.Source == "" {
		var source string
		source, p.late = h.identify(ctx, sent, &p.record)
		p.ofPodman = source == fromPodman || (len(sent.Interfaces) == 0 && (p.late || source == "store"))
	} else {
		h.nameByRuntime(&p.record, req, a.container.Found)
	}
	describeByEngine(&p.record, a.container)
	p.record.Search = runtimes.SearchDomains(p.record.ID, req.RuntimeConfig)
	if p.record.Search == nil {
		p.record.Search = a.container.Search
	}
	p.unresolved = findResolvers(&p.record, a.container.Source)
	p.postponed = a.startSeen && h.canPostpone(a.container, p.record)
	return p, nil
}

// activate adds the workload of a plan to the dataplane, and waits for its rules and those of its peers.
func (h *Handler) activate(ctx context.Context, p *plan) error {
	defer p.ns.Close()
	req := p.req
	before := p.generation
	w, known, err := h.add(p.record)
	if err != nil {
		return err
	}
	awaitNodes := func(context.Context) {}
	if !known {
		awaitNodes = h.hooks.NotifyNodes(w, before)
	}
	awaitPeers, err := h.dataplane.Activate(ctx, w, before)
	if err != nil {
		if !known { // a known workload keeps running with its other interfaces
			h.dataplane.Remove(context.WithoutCancel(ctx), req.ContainerID, "", "ADD failed")
		}
		if errors.Is(err, dataplane.ErrWithdrawn) || errors.Is(err, firewall.ErrGone) {
			return apirow.Errorf(api.NotReady, "attach %s: %w; try again", w, err)
		}
		return apirow.Errorf(api.Internal, "attach %s: %w", w, err)
	}
	if w.Record().AwaitsLabels != "" && !known {
		h.releaseWhenIdentified(w, req)
	} else if p.late && p.record.AwaitsLabels == "" {
		h.awaitLabels(w, req)
	}
	h.followImage(w)
	if p.ofPodman {
		h.awaitPodmanPorts(w)
	}
	if p.unresolved > 0 && !known {
		h.awaitResolvers(w, p.unresolved)
	}
	began := time.Now()
	if !p.answerDue.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, nriWaitForPeers(p.answerDue))
		defer cancel()
	}
	wait, cancel := context.WithTimeout(ctx, peersWait)
	defer cancel()
	awaitPeers(wait)
	if wait.Err() != nil {
		w.Log().Warn("starts before all of its peers on this node know it", "took", time.Since(began))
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

// displayName returns the namespace and name of a workload. Kubernetes and containerd pass them in CNI_ARGS and labels,
// Podman passes only a name in CNI_ARGS, and other runtimes pass neither.
func (h *Handler) displayName(req api.CNIRequest) (namespace, name string) {
	namespace = cmp.Or(req.Args["K8S_POD_NAMESPACE"], req.Labels["io.kubernetes.pod.namespace"], h.cfg.Namespace)
	short := req.ContainerID[:min(len(req.ContainerID), 12)]
	name = cmp.Or(req.Args["K8S_POD_NAME"], req.Labels["io.kubernetes.pod.name"], short)
	return namespace, name
}
