package attach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

const (
	// unprotectedEvery is how often containers without rules are looked for.
	unprotectedEvery = 10 * time.Second
	// maxEnds limits how many connections are named that adopting a container would end.
	maxEnds = 20
)

// unprotected are the containers that ran without rules when they were last looked for.
type unprotected struct {
	mu   sync.Mutex
	list []api.Unprotected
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
	unchained bool // it started after the installation, so it should have had rules from the start
}

func containersOf(list []candidate) (out []runtimes.Container) {
	for _, b := range list {
		out = append(out, b.Container)
	}
	return out
}

// routineUnprotected finds containers without rules until ctx ends, and adopts those for which that breaks nothing.
func (h *Handler) routineUnprotected(ctx context.Context) error {
	for {
		h.adoptHarmless(ctx, h.findUnprotected(ctx))
		h.warnSwarmVIPs(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-h.rescan:
		case <-aligned.Tick(unprotectedEvery):
		}
	}
}

// findUnprotected asks the runtimes for the pods of this node that have no rules.
func (h *Handler) findUnprotected(ctx context.Context) []candidate {
	list, err := h.runtimes.Pods(ctx, func(id string) bool { return h.dataplane.Lookup(id) != nil })
	text := ""
	if err != nil && ctx.Err() == nil {
		text = fmt.Sprintf("cannot determine whether all containers have rules: %v", err)
	}
	h.health.Warn("unprotected", text)
	var out []candidate
	installed := sync.OnceValue(func() time.Time { return h.installedAt(ctx) })
	for _, c := range list {
		if b, here := h.describeCandidate(c, installed); here {
			out = append(out, b)
		}
	}
	slices.SortFunc(out, func(a, b candidate) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return out
}

// describeCandidate explains why a container has no rules and which connections they would close. here is false if it
// belongs to another node on the same machine.
func (h *Handler) describeCandidate(c runtimes.Container, installed func() time.Time) (b candidate, here bool) {
	b = candidate{Container: c, row: api.Unprotected{ID: c.ID, Namespace: cmp.Or(c.Namespace, h.cfg.Namespace), Name: cmp.Or(c.Name, c.ID),
		Runtime: c.Source, Since: c.Since, HostNetwork: c.HostNetwork}}
	if c.HostNetwork {
		b.row.Reason = "it shares the node's network"
		b.row.Waits = "it can have no rules"
		return b, true
	}
	b.row.Reason = "it was started before Bulkhead was installed"
	if b.unchained = h.workedBefore(c) || !installed().IsZero() && c.Since.After(installed()); b.unchained {
		b.row.Reason = notCalled(c.Source)
	}
	if b.row.Namespace != h.cfg.Namespace || !slices.Contains([]string{fromPodman, fromDocker, fromNerdctl}, c.Source) {
		b.row.Restart = fmt.Sprintf("kubectl delete pod --namespace %s %s", b.row.Namespace, b.row.Name)
	} else {
		b.row.Restart = c.Source + " restart " + b.row.Name
	}
	foreign, err := hostnet.ForeignInterface(c.NetNS)
	if foreign != "" && isEngineInterface(c, foreign) {
		foreign, err = "", nil
	}
	switch {
	case errors.Is(err, hostnet.ErrNotHere):
		return b, false
	case err != nil:
		b.row.Error, b.row.Waits = err.Error(), "it could not be inspected"
		return b, true
	}
	me := h.identityOf(&b)
	mode := h.desired.Snapshot().Modes.Of(me.Service)
	b.row.Service, b.row.Mode = me.Service.String(), mode.String()
	open, err := procinfo.OpenConnections(c.NetNS)
	if err != nil {
		b.row.Error = err.Error()
	}
	b.row.Open = len(open)
	for _, o := range open {
		if mode == policy.Enforce && len(b.row.Ends) < maxEnds && h.denies(me, o) {
			b.row.Ends = append(b.row.Ends, h.nameOpen(me, o))
		}
	}
	switch {
	case foreign != "" && !b.unchained:
		b.row.Waits = fmt.Sprintf("it has an additional interface, %s, and forwarded traffic would be dropped", foreign)
	case len(b.row.Ends) > 0 && !b.unchained:
		b.row.Waits = "policy would close some of its connections"
	}
	return b, true
}

// workedBefore reports whether a container that was made before this one came to us by an ADD, as it should have itself.
// Docker sends none: there it is enough that we knew one.
func (h *Handler) workedBefore(c runtimes.Container) bool {
	return slices.ContainsFunc(h.dataplane.Workloads(), func(w dataplane.Workload) bool {
		r := w.Record()
		return (r.StartSeen || c.Source == fromDocker) && r.Since.Before(c.Since)
	})
}

// identityOf returns the identity that a container will have after adoption.
func (h *Handler) identityOf(b *candidate) *identity.Workload {
	view := h.index.View()
	if w := view.Find(b.row.Namespace, b.row.Name); w != nil {
		return w
	}
	labels := identity.Labels(b.Labels)
	return &identity.Workload{ID: b.ID, Namespace: b.row.Namespace, Name: b.row.Name, Node: h.cfg.Node, Labels: labels,
		Service: identity.ServiceOfPod(b.row.Namespace, b.row.Name, identity.Owner{}, labels, h.cfg.LabelOrder)}
}

// nameOpen is a connection as people read it.
func (h *Handler) nameOpen(me *identity.Workload, c procinfo.OpenConnection) string {
	view := h.index.View()
	client, server := view.Peer(c.Client).String(), view.Peer(c.Server).String()
	if c.Direction == policy.Egress {
		client = me.Service.String()
	} else {
		server = me.Service.String()
	}
	return fmt.Sprintf("%s → %s TCP/%d", client, server, c.Port)
}

// adoptHarmless adopts the containers that need no confirmation and keeps the rest for the status.
func (h *Handler) adoptHarmless(ctx context.Context, found []candidate) {
	var rest []api.Unprotected
	var harmless []candidate
	for _, b := range found {
		if b.row.Waits == "" {
			harmless = append(harmless, b)
		} else {
			rest = append(rest, b.row)
		}
	}
	for i, err := range h.adoptAll(ctx, containersOf(harmless), false) {
		b := &harmless[i]
		if err != nil {
			b.row.Error = err.Error()
			rest = append(rest, b.row)
			continue
		}
		h.log.Info("running container adopted", "workload", b.row.Namespace+"/"+b.row.Name, "reason", b.row.Reason)
		if b.unchained && b.Source != fromDocker { // where all begin so
			h.alertUnchained(b)
		}
	}
	h.unprotected.mu.Lock()
	h.unprotected.list = rest
	h.unprotected.mu.Unlock()
}

// alertUnchained raises an alert for a container that started without the plugin after the installation.
func (h *Handler) alertUnchained(b *candidate) {
	a := alert.Tampering{Time: h.now(), Workload: h.index.View().Workload(b.ID)}.Alert(h.cfg.Node)
	a.Severity, a.Breaks = alert.High, ""
	a.Reason = fmt.Sprintf("%s ran without rules from %s: %s; its rules are active now",
		a.Client.Workload, b.Since.UTC().Format(time.RFC3339), notCalled(b.Source))
	a.Advice = "find out what rewrites the CNI configuration: bulkhead-cni status; bulkhead-cni install --watch restores the plugin automatically"
	if b.Source == fromPodman {
		a.Advice = "check that Podman still calls Bulkhead: bulkhead-cni status for CNI networks, bulkhead-cni hook install for others"
	}
	h.alerts.Send(a)
}

// Unprotected lists the containers of this node that run without rules now.
func (h *Handler) Unprotected(ctx context.Context) ([]api.Unprotected, error) {
	out := []api.Unprotected{}
	for _, b := range h.findUnprotected(ctx) {
		out = append(out, b.row)
	}
	return out, nil
}

// Adopt puts rules into containers that run without, whatever their service's mode.
func (h *Handler) Adopt(ctx context.Context, r api.AdoptRequest) ([]api.Unprotected, error) {
	if r.All == (len(r.Containers) > 0) {
		return nil, apirow.Errorf(api.BadRequest, "adopt: want containers, or all")
	}
	found := h.findUnprotected(ctx)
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
	for i, err := range h.adoptAll(ctx, containersOf(wanted), false) {
		if err != nil {
			wanted[i].row.Error = err.Error()
		}
		out = append(out, wanted[i].row)
		changes = append(changes, api.AuditChange{Name: wanted[i].row.Namespace + "/" + wanted[i].row.Name, Before: "unprotected", After: cmp.Or(wanted[i].row.Error, "protected")})
	}
	h.audit.Record(ctx, "adopt", changes...)
	h.adoptHarmless(ctx, h.findUnprotected(ctx))
	return out, nil
}

// shortID is how many letters of an id are enough to mean it.
const shortID = 8

// is reports whether a name means this container: namespace/name, or the beginning of its id.
func (b *candidate) is(name string) bool {
	return name == b.row.Namespace+"/"+b.row.Name || len(name) >= shortID && strings.HasPrefix(b.ID, name)
}
