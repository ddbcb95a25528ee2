package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxNamedLosses limits the workloads named in a warning about lost messages.
const maxNamedLosses = 5

// routineLogs reads the flow logs of all workloads until ctx ends.
func (dp *Manager) routineLogs(ctx context.Context) {
	if err := dp.monitoring.logs.Readers.Run(ctx); err != nil {
		dp.log.Error("flow logs ended", "err", err)
		dp.health.Warn("flow logs", fmt.Sprintf("nothing is learned or alerted: %v; restart the daemon", err))
	}
}

// onLog receives a record from the flow log.
func (w *workload) onLog(r flow.Record) {
	hasNewNAT := w.checkLegacyNAT()
	if hasNewNAT && r.Direction == policy.Ingress && r.Verdict != policy.Allow {
		return // the record has the proxy's port; the next packet is filtered by the original port
	}
	if !w.reverseEarlySession(r) {
		w.dp.Report(w.id, r)
	}
}

// onCounted receives a record from the counters. That of the node's address also counts the clients that the node proxies
// or masquerades, which the node filter reports under their own addresses.
func (w *workload) onCounted(r flow.Record) {
	if r.Event == flow.Usage && r.Direction == policy.Ingress && w.dp.backends != nil {
		view := w.dp.index.View()
		if view.ResolveClient(view.Workload(w.id), view.Peer(r.Client)).Kind == identity.Node && w.dp.backends.Forwards(r) {
			return
		}
	}
	w.dp.Report(w.id, r)
}

// TopLogLosses names the workloads whose flow logs lost the most messages, as in ": shop/evil 97245, shop/web 3".
func (dp *Manager) TopLogLosses() string {
	type loser struct {
		name string
		lost uint64
	}
	var losers []loser
	for _, w := range dp.all() {
		reader := w.flowLog.Reader()
		if reader == nil {
			continue
		}
		if s := reader.Stats(); s.Lost+s.Doubtful > 0 {
			losers = append(losers, loser{w.String(), s.Lost + s.Doubtful})
		}
	}
	slices.SortFunc(losers, func(a, b loser) int {
		return cmp.Or(cmp.Compare(b.lost, a.lost), cmp.Compare(a.name, b.name))
	})
	var names []string
	for _, l := range losers[:min(len(losers), maxNamedLosses)] {
		names = append(names, fmt.Sprintf("%s %d", l.name, l.lost))
	}
	if len(names) == 0 {
		return ""
	}
	return ": " + strings.Join(names, ", ")
}

// routineGuards reads the flow log of the node, where the guards report. It retries while another program has the
// log.
func (dp *Manager) routineGuards(ctx context.Context) error {
	reader, err := firewall.NewReader(firewall.ReaderConfig{})
	for errors.Is(err, unix.EPERM) {
		dp.health.Warn("guards", fmt.Sprintf("guards drop forged frames but cannot report them: %v", err))
		if !routine.Sleep(ctx, routine.RetryEvery) {
			return nil
		}
		reader, err = firewall.NewReader(firewall.ReaderConfig{})
	}
	if err != nil {
		return fmt.Errorf("guards: %w", err)
	}
	dp.health.Warn("guards", "") // clears the warning
	stopCounting := dp.monitoring.logs.Count(reader)
	defer stopCounting()
	defer reader.Close()
	return reader.RunGuards(ctx, func(r flow.Record, ifindex int) {
		w := dp.workloadByIfindex(ifindex)
		if w == nil {
			return // a guard may briefly outlive its workload
		}
		r.Workload = w.id
		if r.Event == flow.Spoof && r.Client.Is6() {
			dp.awaitAddress(ctx, w, r)
			return
		}
		dp.Report(w.id, r)
	})
}

// Counters returns the totals since the daemon started.
func (dp *Manager) Counters() api.Counters {
	s := dp.monitoring.logs.Totals()
	return api.Counters{
		Records:      s.Records,
		Lost:         s.Lost,
		Malformed:    s.Malformed,
		Forged:       s.Forged,
		Overflow:     dp.metrics.overflow.Load(),
		Transactions: dp.metrics.transactions.Load(),
	}
}

// Report passes on a flow record of a workload, unless a trace probe or a change of its rules has caused it.
func (dp *Manager) Report(id string, r flow.Record) {
	if r.Event == flow.Spoof {
		if me := dp.index.View().Workload(id); me != nil {
			dp.AddForeignSender(me.Service)
		}
	}
	if dp.monitoring.probes.IsProbe(&r) {
		return
	}
	report := true
	if w := dp.lookup(id); w != nil {
		if r.Event == flow.Raw && w.causedByChange(&r) {
			return
		}
		if r.Direction == policy.Egress {
			w.names.Use(r.Server)
		}
		if taken := w.deniedPeers.note(dp.index, &r); taken {
			w.schedule("denied peer")
		}
		if replaced := w.countedPeers.note(dp.index, &r); replaced {
			w.schedule("replaced peer")
		}
		r, report = w.withSharedDenials(r)
		if report {
			r, report = w.withNodeAccess(r)
		}
		if client := w.deniedClient(r); client != nil { // as the filter on the client's node would report it
			id, r.Workload, r.Direction = client.ID, client.ID, policy.Egress
		}
	}
	if report {
		dp.hooks.Flow(id, r)
	}
}
