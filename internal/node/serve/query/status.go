package query

import (
	"context"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// maxDegraded limits the degraded workloads in the status of a node.
const maxDegraded = 250

// localStatus returns a summary of this node.
func (q *Service) localStatus(ctx context.Context, _ struct{}) (api.Status, error) {
	state := q.Desired.Snapshot()
	snap := state.Policies
	view := q.Index.View()
	m := state.Modes
	services := map[identity.Service]bool{}
	for _, w := range view.Workloads {
		services[w.Service] = true
	}
	s := api.Status{
		Containers: directory.WordsOf(q.Index.View()).Containers(),
		Version:    version.Release(),
		Node:       q.Config.Node,
		PID:        os.Getpid(),
		Started:    q.Health.StartTime(),
		Kernel:     health.KernelRelease(),
		Time:       q.Now(),
		Workloads:  q.Dataplane.Count(),
		Services:   len(services),
		Policies:   snap.Set.Len(),
		Edges:      q.Observer.Graph.Stats().Edges,
		Modes:      map[string]int{},
		Counters:   q.Dataplane.Counters(),
		Generation: state.Generation,
		Pending:    q.Desired.PendingRow(),
		Shadows:    len(snap.Full.Shadows()),
		Expiring:   append(q.Desired.Expiring(snap), q.responseLines(identity.Service{})...),
		Cluster:    q.Cluster.Summary(),
		Kubernetes: q.Kubernetes.Status(),
	}
	s.Quarantines = q.orderLines(identity.Service{})
	s.Emergency = q.Desired.EmergencyRow()
	s.KernelNotes = q.Dataplane.KernelNotes()
	s.Degraded = q.degraded(view)
	s.ClockUnsynchronized = q.Cluster != nil && clockUnsynchronized()
	s.Trials = snap.Trials(q.Desired.ExpiryNow())
	for service := range services {
		s.Modes[m.Of(service).String()]++
	}
	s.Counters.Denied, s.Counters.WouldDeny = q.Observer.Denials()
	s.Counters.DeniedLookups, s.Counters.WouldDenyLookups = q.Dataplane.LookupDenials()
	s.Counters.Alerts = q.Pipeline.Stats().Sent
	persistent, errs := q.Health.Problems()
	persistent = append(persistent, q.clientWarnings(view)...)
	persistent = append(persistent, q.backendWarnings(q.Desired.Snapshot().At(view))...)
	s.PolicyErrors = errs
	s.SetWarnings(append(persistent, apirow.PlainWarnings(q.warnings(state, view, s.Counters))...))
	s.Unprotected = q.Attach.LastUnprotected()
	s.FailingStarts = q.Outage.FailingStarts()
	confDir, pods := q.Attach.Chain()
	s.CNIConfDir = confDir
	s.Unchained = pods.Problem
	s.Attachment = pods.Attachment
	s.AttachmentReason = pods.Reason
	if starts, known := q.Attach.StartsWithoutDaemon(); known && pods.Attachment != api.AttachmentNRI && pods.Problem == "" {
		s.WithoutDaemon = "wait"
		if starts {
			s.WithoutDaemon = "start"
		}
	}
	s.NRI = q.Attach.HasNRI()
	plugins := q.Attach.PluginDirs(ctx)
	s.CNIBinDirs = plugins.Dirs
	s.CNIPlugins = q.Attach.LoadedPlugins()
	s.CNIPluginMissing = plugins.Missing
	s.OtherEngines, _ = q.localEngines(ctx, struct{}{}) // it logs its errors
	return s, nil
}

// warnings computes the warnings of this node that are not kept by package health.
func (q *Service) warnings(state *desired.Snapshot, view *identity.View, counters api.Counters) (out []string) {
	if text := q.Attach.ResolverWarning(); text != "" {
		out = append(out, text)
	}
	lostModes := slices.Sorted(maps.Values(state.Modes.LostModes(view)))
	return slices.Concat(
		out,
		state.CommandWarnings(),
		q.Kubernetes.ModeWarnings(),
		withoutDaemon(view),
		state.Policies.GroupWarnings(),
		q.Dataplane.GroupWarnings(),
		q.Desired.PolicyDirWarnings(state.Policies, view),
		q.Kubernetes.LintWarnings(),
		q.losses(counters),
		q.Delivery.Warnings(),
		q.HTTP.CertificateWarnings(),
		store.AuditFailure(q.Store),
		state.At(view).OrphanedPolicies(q.Now()),
		state.At(view).MisplacedPolicies(),
		state.At(view).MergedNames(),
		lostModes[:min(len(lostModes), desired.MaxReported)],
	)
}

// degraded lists the local workloads that have an error or lack a guard.
func (q *Service) degraded(view *identity.View) (out []api.Workload) {
	for _, w := range q.Dataplane.Workloads() {
		indexed := view.Workload(w.ID())
		if indexed == nil || len(out) == maxDegraded {
			continue
		}
		row := api.Workload{
			ID:        indexed.ID,
			Namespace: indexed.Namespace,
			Name:      indexed.Name,
			Service:   indexed.Service.String(),
			Node:      q.Config.Node,
			Local:     true,
		}
		w.Describe(&row)
		if row.Error != "" || !row.Guarded {
			out = append(out, row)
		}
	}
	addCapabilities(out)
	return out
}

// addCapabilities completes the rows of workloads without a guard.
func addCapabilities(rows []api.Workload) {
	var unguarded []string
	for _, row := range rows {
		if !row.Guarded {
			unguarded = append(unguarded, row.NetNS)
		}
	}
	found := procinfo.CapabilitiesIn("/proc", unguarded)
	for i, row := range rows {
		if c, known := found[row.NetNS]; known {
			rows[i].Capabilities = append([]string{}, c.Network()...)
		}
	}
}

func clockUnsynchronized() bool {
	state, err := unix.Adjtimex(&unix.Timex{}) // without mode flags, Adjtimex only reads
	return err == nil && state == unix.TIME_ERROR
}

// losses returns warnings about dropped observations.
func (q *Service) losses(c api.Counters) []string {
	var out []string
	warn := func(n uint64, one, many string) {
		if n > 0 {
			out = append(out, count.Of(n, one, many))
		}
	}
	g := q.Observer.Graph.Stats()
	a := q.Pipeline.Stats()
	if c.Lost > 0 {
		lost := count.Of(c.Lost, "flow log message was", "flow log messages were")
		out = append(out, lost+" lost: the kernel's buffer was full"+q.Dataplane.TopLogLosses())
	}
	warn(c.Forged, "flow log message was forged and ignored", "flow log messages were forged and ignored")
	warn(c.Overflow, "new connection found a workload's set of seen peers full, or no memory for one more",
		"new connections found a workload's set of seen peers full, or no memory for one more")
	warn(g.Refused, "record found the service graph full", "records found the service graph full")
	warn(q.Observer.Baseline.Refused(), "record found the baseline full", "records found the baseline full")
	warn(q.Index.Refused(), "workload, address or service was left out: a limit was reached",
		"workloads, addresses or services were left out: a limit was reached")
	warn(a.Dropped, "alert event was dropped: the queue was full", "alert events were dropped: the queue was full")
	warn(a.Unsent, "alert could not be written to the alert log", "alerts could not be written to the alert log")
	return out
}
