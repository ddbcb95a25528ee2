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
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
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
	for _, b := range list {
		out = append(out, adoption{Container: b.Container})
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
		if b, here := h.describeCandidate(c, installed); here {
			out = append(out, b)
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
func (h *Handler) describeCandidate(c runtimes.Container, installed func() time.Time) (b candidate, here bool) {
	b = candidate{Container: c, row: api.Unprotected{ID: c.ID, Namespace: cmp.Or(c.Namespace, h.cfg.Namespace), Name: cmp.Or(c.Name, c.ID),
		Runtime: c.Source, Since: c.Since, HostNetwork: c.HostNetwork}}
	if c.HostNetwork {
		b.row.Reason = "it shares the node's network"
		b.row.Waits = "it can have no rules"
		return b, true
	}
	b.row.Reason = "it was started before Bulkhead was installed"
	b.row.Restart = h.restartCommand(b.row)
	if b.unchained = h.startedAfterInstallation(c, installed); b.unchained {
		b.row.Reason = notCalled(c.Source)
	}
	foreign, err := hostnet.ForeignInterface(c.NetNS)
	if foreign != "" && isEngineInterface(c, foreign) {
		foreign = ""
		err = nil
	}
	if errors.Is(err, hostnet.ErrNotHere) {
		return b, false
	}
	b.identity = h.identityOf(&b)
	b.row.Service, b.row.Mode = b.identity.Service.String(), h.desired.Snapshot().Modes.Of(b.identity.Service).String()
	if err != nil {
		b.row.Error = err.Error()
		b.row.Waits = "it could not be inspected"
		return b, true
	}
	if b.open, err = procinfo.OpenConnections(c.NetNS); err != nil {
		b.row.Error = err.Error()
	}
	b.row.Open = len(b.open)
	if foreign != "" && !b.unchained {
		b.row.Waits = fmt.Sprintf("it has an additional interface, %s, and forwarded traffic would be dropped", foreign)
	}
	return b, true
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
		expected := map[netip.Addr]*identity.Workload{}
		for _, b := range list {
			for _, a := range b.Addrs {
				if b.row.Waits == "" {
					expected[a] = b.identity
				}
			}
		}
		for i := range list {
			b := &list[i]
			if len(b.row.Ends) > 0 || b.row.Mode != policy.Enforce.String() {
				continue
			}
			for _, o := range b.open {
				if len(b.row.Ends) < maxEnds && h.denies(b.identity, o, expected) {
					b.row.Ends = append(b.row.Ends, h.nameOpen(b.identity, o))
				}
			}
			if len(b.row.Ends) > 0 && b.row.Waits == "" && !b.unchained {
				b.row.Waits = "policy would close some of its connections"
				again = true
			}
		}
	}
}

// startedAfterInstallation reports whether a container should have had rules from its start. An older workload that came
// with an ADD proves it too, and for Docker any older workload does.
func (h *Handler) startedAfterInstallation(c runtimes.Container, installed func() time.Time) bool {
	if (c.Source == fromDocker || c.Source == fromNomad) && c.Since.After(h.dockerSince()) { // neither needs the installer
		return true
	}
	return slices.ContainsFunc(h.dataplane.Workloads(), func(w dataplane.Workload) bool {
		r := w.Record()
		return (r.StartSeen || c.Source == fromDocker) && r.Since.Before(c.Since)
	}) || !installed().IsZero() && c.Since.After(installed())
}

// identityOf returns the identity that a container will have after adoption.
func (h *Handler) identityOf(b *candidate) *identity.Workload {
	view := h.index.View()
	if w := view.Find(b.row.Namespace, b.row.Name); w != nil {
		return w
	}
	r := store.Workload{Namespace: b.row.Namespace, Name: b.row.Name}
	h.nameByRuntime(&r, api.CNIRequest{}, b.Found)
	return &identity.Workload{ID: b.ID, Namespace: r.Namespace, Name: r.Name, Node: h.cfg.Node, Labels: r.RuntimeLabels, Addrs: b.Addrs,
		NamespaceLabels: identity.Labels{"kubernetes.io/metadata.name": r.Namespace},
		Service:         identity.ServiceOfPod(r.Namespace, r.Name, identity.Owner{}, r.RuntimeLabels, h.cfg.LabelOrder)}
}

// nameOpen formats an open connection for display.
func (h *Handler) nameOpen(me *identity.Workload, c procinfo.OpenConnection) string {
	view := h.index.View()
	client := view.Peer(c.Client).String()
	server := view.Peer(c.Server).String()
	if c.Direction == policy.Egress {
		client = me.Service.String()
	} else {
		server = me.Service.String()
	}
	return fmt.Sprintf("%s → %s TCP/%d", client, server, c.Port)
}

// adoptHarmless adopts the containers that need no confirmation and keeps the rest for the status.
func (h *Handler) adoptHarmless(ctx context.Context) {
	found, _ := h.findUnprotected(ctx) // it has warned
	var harmless, rest []candidate
	for _, b := range found {
		if b.row.Waits == "" {
			harmless = append(harmless, b)
		} else {
			rest = append(rest, b)
		}
	}
	for i, err := range h.adoptAll(ctx, adoptionsOf(harmless)) {
		b := &harmless[i]
		if err != nil {
			b.row.Error = err.Error()
			rest = append(rest, *b)
			continue
		}
		h.log.Info("running container adopted", "workload", b.row.Namespace+"/"+b.row.Name, "reason", b.row.Reason)
		if b.unchained && b.Source != fromDocker && b.Source != fromNomad { // for these it is routine
			h.alertUnchained(b)
		}
	}
	h.keepUnprotected(rest)
	h.warnLateDocker()
}

// Unprotected lists the containers of this node that run without rules now. It fails rather than return an empty list
// while a runtime does not respond.
func (h *Handler) Unprotected(ctx context.Context) ([]api.Unprotected, error) {
	found, err := h.findUnprotected(ctx)
	if err != nil && len(found) == 0 {
		return nil, apirow.Errorf(api.NotReady, "%w", err)
	}
	out := []api.Unprotected{}
	for _, b := range found {
		out = append(out, b.row)
	}
	return out, nil
}

// Adopt applies rules to running containers that have none, regardless of the mode of their service.
func (h *Handler) Adopt(ctx context.Context, r api.AdoptRequest) ([]api.Unprotected, error) {
	if r.All == (len(r.Containers) > 0) {
		return nil, apirow.Errorf(api.BadRequest, "adopt: want containers, or all")
	}
	found, _ := h.findUnprotected(ctx) // it has warned
	var wanted []candidate
	for _, name := range r.Containers {
		at := slices.IndexFunc(found, func(b candidate) bool { return b.is(name) })
		if at < 0 {
			if h.dataplane.Find(name) != nil {
				return nil, apirow.Errorf(api.Conflict, "%s already has rules", name)
			}
			return nil, apirow.Errorf(api.NotFound, "%s: no such unprotected container on this node; nothing was changed", name)
		}
		if found[at].HostNetwork {
			return nil, apirow.Errorf(api.Conflict, "%s: %s; nothing was changed", name, hostnet.ErrHostNamespace)
		}
		wanted = append(wanted, found[at])
	}
	if r.All {
		wanted = slices.DeleteFunc(found, func(b candidate) bool { return b.HostNetwork })
	}
	out := []api.Unprotected{}
	var changes []api.AuditChange
	for i, err := range h.adoptAll(ctx, adoptionsOf(wanted)) {
		if err != nil {
			wanted[i].row.Error = err.Error()
		}
		out = append(out, wanted[i].row)
		changes = append(changes, api.AuditChange{Name: wanted[i].row.Namespace + "/" + wanted[i].row.Name, Before: "unprotected", After: cmp.Or(wanted[i].row.Error, "protected")})
	}
	h.audit.Record(ctx, "adopt", changes...)
	h.adoptHarmless(ctx)
	return out, nil
}

// shortID is the minimum length of an ID prefix that identifies a container.
const shortID = 8

// is reports whether a name means this container: namespace/name, or the beginning of its id.
func (b *candidate) is(name string) bool {
	return name == b.row.Namespace+"/"+b.row.Name || len(name) >= shortID && strings.HasPrefix(b.ID, name)
}
