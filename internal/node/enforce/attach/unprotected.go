package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// unprotectedEvery is the interval of the search for containers without rules.
const unprotectedEvery = 10 * time.Second

// unprotected has the containers that ran without rules at the last search.
type unprotected struct {
	mu      sync.Mutex
	list    []api.Unprotected
	exposed map[string]exposure // by container ID
}

func (u *unprotected) last() []api.Unprotected {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.list)
}

// candidate is a container without rules that may be adopted.
type candidate struct {
	runtimes.Container
	row       api.Unprotected
	unchained bool               // it started after the installation, so it should have had rules from the start
	identity  *identity.Workload // the identity that it will have after adoption; nil on the host network
	open      []procinfo.OpenConnection
}

func adoptionsOf(list []candidate) (out []adoption) {
	for _, cand := range list {
		out = append(out, adoption{Container: cand.Container})
	}
	return out
}

// routineUnprotected finds containers without rules until ctx ends, and adopts those for which that breaks nothing.
func (h *Handler) routineUnprotected(ctx context.Context) error {
	for {
		h.adoptHarmless(ctx)
		h.warnSwarmVIPs(ctx)
		h.warnImageNames() // a container may have ended
		select {
		case <-ctx.Done():
			return nil
		case <-h.rescan:
		case <-aligned.Tick(unprotectedEvery):
		}
	}
}

// findUnprotected compares what runs on this node, according to the runtimes, NRI and the Kubernetes API, with the
// workloads that have rules. With an error, the list may be incomplete.
func (h *Handler) findUnprotected(ctx context.Context) ([]candidate, error) {
	list, err := h.runtimes.Pods(ctx, h.isAttached)
	list = h.withListed(h.nri.withExisting(list, h.isAttached, h.locate))
	warning := "" // an empty one clears the previous one
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("cannot determine whether all containers have rules: %w", err)
		warning = err.Error()
	}
	h.health.Warn("unprotected", warning)
	var out []candidate
	installed := sync.OnceValue(func() time.Time { return h.installedAt(ctx) })
	advise := h.dockerAdvisor(ctx)
	for _, c := range h.withoutShared(list) {
		if cand, here := h.describeCandidate(c, installed, advise); here {
			out = append(out, cand)
		}
	}
	h.predictEnds(out)
	onHost := h.describeOnHost(out)
	h.onHost.Store(&onHost)
	slices.SortFunc(out, func(a, b candidate) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return out, err
}

// withoutShared omits Docker containers whose namespace has another owner, such as the one that holds the network of a
// Nomad allocation.
func (h *Handler) withoutShared(list []runtimes.Container) []runtimes.Container {
	if !slices.ContainsFunc(list, func(c runtimes.Container) bool { return c.Source == fromDocker }) {
		return list
	}
	owned := map[uint64]bool{}
	for _, w := range h.dataplane.Workloads() {
		owned[w.Record().Cookie] = true
	}
	var kept []runtimes.Container
	for _, c := range list {
		if c.HostNetwork { // no container owns the namespace of the node
			kept = append(kept, c)
			continue
		}

		cookie, err := netns.Cookie(c.NetNS)
		ended := errors.Is(err, fs.ErrNotExist)
		shared := err == nil && owned[cookie]
		if err == nil {
			owned[cookie] = true
		}
		if c.Source == fromDocker && (ended || shared) {
			continue
		}
		kept = append(kept, c)
	}
	return kept
}

// describeCandidate explains why a container has no rules. here is false if it has no network, or belongs to another node
// on the same machine.
func (h *Handler) describeCandidate(c runtimes.Container, installed func() time.Time, advise advisor) (cand candidate, here bool) {
	cand = candidate{
		Container: c,
		row: api.Unprotected{
			ID:          c.ID,
			Namespace:   cmp.Or(c.Namespace, h.cfg.Namespace),
			Name:        cmp.Or(c.Name, c.ID),
			Runtime:     c.Source,
			Since:       c.Since,
			HostNetwork: c.HostNetwork,
		},
	}
	if c.HostNetwork {
		cand.row.Reason = "it shares the node's network"
		cand.row.Waits = "it can have no rules"
		return cand, true
	}
	cand.row.Reason = "it was started before Bulkhead was installed"
	cand.unchained = h.startedAfterInstallation(c, installed)
	if cand.unchained {
		cand.row.Reason = h.whyMissed(c)
	}
	foreign, err := "", errNotLocated
	if c.NetNS != "" {
		foreign, err = hostnet.ForeignInterface(c.NetNS)
	}
	if foreign != "" && isEngineInterface(c, foreign) {
		foreign = ""
		err = nil
	}
	if errors.Is(err, hostnet.ErrNotHere) {
		return cand, false
	}
	cand.identity = h.identityOf(&cand)
	cand.row.Restart, cand.row.Recreation = h.restartCommand(&cand, advise)
	cand.row.Service = cand.identity.Service.String()
	cand.row.Mode = h.desired.Snapshot().Modes.Of(cand.identity.Service).String()
	if err != nil {
		cand.row.Error = err.Error()
		cand.row.Waits = "it could not be inspected"
		return cand, true
	}
	if cand.open, err = procinfo.OpenConnections(c.NetNS); err != nil {
		cand.row.Error = err.Error()
	}
	cand.row.Open = len(cand.open)
	if foreign != "" && !cand.unchained {
		cand.row.Waits = fmt.Sprintf("it has an additional interface, %s, and forwarded traffic would be dropped", foreign)
	}
	return cand, true
}

func (h *Handler) restartCommand(cand *candidate, advise advisor) (string, *api.Recreation) {
	c := restart.Container{
		Engine:    restart.Kubernetes,
		ID:        cand.ID,
		Namespace: cand.row.Namespace,
		Name:      cand.row.Name,
		Labels:    cand.identity.Labels,
		Operated:  cand.identity.Operated,
	}
	standalone := c.Namespace == h.cfg.Namespace && slices.Contains([]string{fromDocker, fromPodman, fromNerdctl}, cand.Source)
	if standalone || cand.Source == fromNomad {
		c.Engine = cand.Source
	}
	if c.Engine == restart.Docker {
		return advise(restart.Member{ID: c.ID, Name: c.Name, Labels: c.Labels})
	}
	return restart.Command(c), nil
}

// startedAfterInstallation reports whether a container should have had rules from its start. That is so if it started
// after the installation. It is also so if an older workload got its rules through an ADD, which proves that the plugin
// was already in place. Docker needs no plugin, so for its containers any older workload is proof enough.
func (h *Handler) startedAfterInstallation(c runtimes.Container, installed func() time.Time) bool {
	if (c.Source == fromDocker || c.Source == fromNomad) && c.Since.After(h.dockerSince()) { // neither needs the installer
		return true
	}
	for _, w := range h.dataplane.Workloads() {
		r := w.Record()
		if (r.StartSeen || c.Source == fromDocker) && r.Since.Before(c.Since) {
			return true
		}
	}
	return !installed().IsZero() && c.Since.After(installed())
}

// identityOf returns the identity that a container will have after adoption.
func (h *Handler) identityOf(cand *candidate) *identity.Workload {
	view := h.index.View()
	if w := view.Find(cand.row.Namespace, cand.row.Name); w != nil {
		return w
	}
	r := store.Workload{Namespace: cand.row.Namespace, Name: cand.row.Name}
	h.nameByRuntime(&r, api.CNIRequest{}, cand.Found)
	return identity.WithOtherNames(identity.Workload{
		ID:              cand.ID,
		Namespace:       r.Namespace,
		Name:            r.Name,
		Node:            h.cfg.Node,
		Labels:          r.RuntimeLabels,
		Addrs:           cand.Addrs,
		NamespaceLabels: identity.Labels{"kubernetes.io/metadata.name": r.Namespace},
		Service:         identity.ServiceOfPod(r.Namespace, r.Name, identity.Owner{}, r.RuntimeLabels, h.cfg.LabelOrder),
	})
}

// adoptHarmless adopts the containers that need no confirmation and keeps the others for the status.
func (h *Handler) adoptHarmless(ctx context.Context) {
	candidates, _ := h.findUnprotected(ctx) // it reports errors as a warning
	var harmless, remaining []candidate
	for _, cand := range candidates {
		if cand.row.Waits == "" {
			harmless = append(harmless, cand)
		} else {
			remaining = append(remaining, cand)
		}
	}
	for i, err := range h.adoptAll(ctx, adoptionsOf(harmless)) {
		cand := &harmless[i]
		if err != nil {
			cand.row.Error = err.Error()
			remaining = append(remaining, *cand)
			continue
		}
		h.log.Info("running container adopted", "workload", cand.row.Namespace+"/"+cand.row.Name, "reason", cand.row.Reason)
		// Containers of Docker and Nomad are routinely adopted after their start, so they raise no alert. Nor does a pod
		// in which nothing has run yet.
		routinely := cand.Source == fromDocker || cand.Source == fromNomad
		if cand.unchained && !routinely && !h.wasHeld(ctx, cand.ID) {
			h.alertUnchained(cand)
		}
	}
	h.keepUnprotected(remaining)
	h.warnLateDocker()
}

// Unprotected lists the containers of this node that run without rules now. It fails rather than return an empty list
// while a runtime does not respond.
func (h *Handler) Unprotected(ctx context.Context) ([]api.Unprotected, error) {
	candidates, err := h.findUnprotected(ctx)
	if err != nil && len(candidates) == 0 {
		return nil, apirow.Errorf(api.NotReady, "%w", err)
	}
	out := []api.Unprotected{}
	for _, cand := range candidates {
		out = append(out, cand.row)
	}
	return out, nil
}
