package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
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
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// unprotectedEvery is the interval of the search for containers without rules.
	unprotectedEvery = 10 * time.Second
	// maxEnds limits how many connections are named that adopting a container would end.
	maxEnds = 20
)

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
	identity  *identity.Workload // after adoption; nil on the host network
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
		select {
		case <-ctx.Done():
			return nil
		case <-h.rescan:
		case <-aligned.Tick(unprotectedEvery):
		}
	}
}

// findUnprotected queries the runtimes for the containers of this node that have no rules. With an error, the list may be
// incomplete.
func (h *Handler) findUnprotected(ctx context.Context) ([]candidate, error) {
	list, err := h.runtimes.Pods(ctx, h.isAttached)
	text := ""
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("cannot determine whether all containers have rules: %w", err)
		text = err.Error()
	}
	h.health.Warn("unprotected", text)
	var out []candidate
	installed := sync.OnceValue(func() time.Time { return h.installedAt(ctx) })
	for _, c := range h.withoutShared(list) {
		if cand, here := h.describeCandidate(c, installed); here {
			out = append(out, cand)
		}
	}
	h.predictEnds(out)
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
	return slices.DeleteFunc(list, func(c runtimes.Container) bool {
		cookie, err := netns.Cookie(c.NetNS)
		if err != nil {
			return c.Source == fromDocker && !c.HostNetwork && errors.Is(err, fs.ErrNotExist) // it has ended
		}
		shared := owned[cookie] && c.Source == fromDocker
		owned[cookie] = true
		return shared
	})
}

// describeCandidate explains why a container has no rules. here is false if it has no network, or belongs to another node
// on the same machine.
func (h *Handler) describeCandidate(c runtimes.Container, installed func() time.Time) (cand candidate, here bool) {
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
	cand.row.Restart = h.restartCommand(cand.row)
	cand.unchained = h.startedAfterInstallation(c, installed)
	if cand.unchained {
		cand.row.Reason = notCalled(c.Source)
	}
	foreign, err := hostnet.ForeignInterface(c.NetNS)
	if foreign != "" && isEngineInterface(c, foreign) {
		foreign = ""
		err = nil
	}
	if errors.Is(err, hostnet.ErrNotHere) {
		return cand, false
	}
	cand.identity = h.identityOf(&cand)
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

func (h *Handler) restartCommand(u api.Unprotected) string {
	switch {
	case u.Runtime == fromNomad:
		return "nomad alloc stop -namespace " + u.Namespace + " " + u.ID
	case u.Namespace == h.cfg.Namespace && u.Runtime == fromDocker:
		return h.docker.networkless.restartCommand(u.ID, u.Name)
	case u.Namespace == h.cfg.Namespace && slices.Contains([]string{fromPodman, fromNerdctl}, u.Runtime):
		return u.Runtime + " restart " + u.Name
	}
	return fmt.Sprintf("kubectl delete pod --namespace %s %s", u.Namespace, u.Name)
}

// predictEnds finds the connections that rules would close, given that all candidates that need no confirmation are
// adopted together. A candidate that has to wait stays unknown to its peers, so they are evaluated again.
func (h *Handler) predictEnds(list []candidate) {
	for again := true; again; {
		again = false
		expected := expectedOwners(list)
		for i := range list {
			cand := &list[i]
			if len(cand.row.Ends) > 0 || cand.row.Mode != policy.Enforce.String() {
				continue
			}
			cand.row.Ends = h.deniedOpen(cand, expected)
			if len(cand.row.Ends) > 0 && cand.row.Waits == "" && !cand.unchained {
				cand.row.Waits = "policy would close some of its connections"
				again = true
			}
		}
	}
}

// expectedOwners returns the identities of the candidates that need no confirmation, by address.
func expectedOwners(list []candidate) map[netip.Addr]*identity.Workload {
	owners := map[netip.Addr]*identity.Workload{}
	for _, cand := range list {
		if cand.row.Waits != "" {
			continue
		}
		for _, a := range cand.Addrs {
			owners[a] = cand.identity
		}
	}
	return owners
}

// deniedOpen names up to maxEnds open connections of a candidate that policy denies.
func (h *Handler) deniedOpen(cand *candidate, expected map[netip.Addr]*identity.Workload) (names []string) {
	for _, open := range cand.open {
		if len(names) < maxEnds && h.denies(cand.identity, open, expected) {
			names = append(names, h.nameOpen(cand.identity, open))
		}
	}
	return names
}

// startedAfterInstallation reports whether a container should have had rules from its start. An older workload that came
// with an ADD proves it too, and for Docker any older workload does.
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
	return &identity.Workload{
		ID:              cand.ID,
		Namespace:       r.Namespace,
		Name:            r.Name,
		Node:            h.cfg.Node,
		Labels:          r.RuntimeLabels,
		Addrs:           cand.Addrs,
		NamespaceLabels: identity.Labels{"kubernetes.io/metadata.name": r.Namespace},
		Service:         identity.ServiceOfPod(r.Namespace, r.Name, identity.Owner{}, r.RuntimeLabels, h.cfg.LabelOrder),
	}
}

// nameOpen formats an open connection for display.
func (h *Handler) nameOpen(self *identity.Workload, c procinfo.OpenConnection) string {
	view := h.index.View()
	client := view.Peer(c.Client).String()
	server := view.Peer(c.Server).String()
	if c.Direction == policy.Egress {
		client = self.Service.String()
	} else {
		server = self.Service.String()
	}
	return fmt.Sprintf("%s → %s TCP/%d", client, server, c.Port)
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
		if cand.unchained && cand.Source != fromDocker && cand.Source != fromNomad { // for these it is routine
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

// Adopt applies rules to running containers that have none, regardless of the mode of their service.
func (h *Handler) Adopt(ctx context.Context, r api.AdoptRequest) ([]api.Unprotected, error) {
	if r.All == (len(r.Containers) > 0) {
		return nil, apirow.Errorf(api.BadRequest, "adopt: want containers, or all")
	}
	candidates, _ := h.findUnprotected(ctx) // it reports errors as a warning
	wanted, err := h.selectCandidates(candidates, r)
	if err != nil {
		return nil, err
	}
	out := []api.Unprotected{}
	var changes []api.AuditChange
	for i, err := range h.adoptAll(ctx, adoptionsOf(wanted)) {
		row := wanted[i].row
		if err != nil {
			row.Error = err.Error()
		}
		out = append(out, row)
		changes = append(changes, api.AuditChange{
			Name:   row.Namespace + "/" + row.Name,
			Before: "unprotected",
			After:  cmp.Or(row.Error, "protected"),
		})
	}
	h.audit.Record(ctx, "adopt", changes...)
	h.adoptHarmless(ctx)
	return out, nil
}

// selectCandidates returns the candidates that a request names. It fails if one of them cannot be adopted.
func (h *Handler) selectCandidates(candidates []candidate, r api.AdoptRequest) (selected []candidate, err error) {
	if r.All {
		return slices.DeleteFunc(candidates, func(cand candidate) bool { return cand.HostNetwork }), nil
	}
	for _, name := range r.Containers {
		i := slices.IndexFunc(candidates, func(cand candidate) bool { return cand.hasName(name) })
		switch {
		case i < 0 && h.dataplane.Find(name) != nil:
			return nil, apirow.Errorf(api.Conflict, "%s already has rules", name)
		case i < 0:
			return nil, apirow.Errorf(api.NotFound, "%s: no such unprotected container on this node; nothing was changed", name)
		case candidates[i].HostNetwork:
			return nil, apirow.Errorf(api.Conflict, "%s: %s; nothing was changed", name, hostnet.ErrHostNamespace)
		}
		selected = append(selected, candidates[i])
	}
	return selected, nil
}

// shortID is the minimum length of an ID prefix that identifies a container.
const shortID = 8

// hasName reports whether name is the container's namespace/name or a prefix of its ID.
func (cand *candidate) hasName(name string) bool {
	isIDPrefix := len(name) >= shortID && strings.HasPrefix(cand.ID, name)
	return isIDPrefix || name == cand.row.Namespace+"/"+cand.row.Name
}
