package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/routine"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// whoLostNames limits the workloads named in a warning about lost messages.
const whoLostNames = 5

// routineLogs reads the flow logs of all workloads until ctx ends.
func (dp *Manager) routineLogs(ctx context.Context) {
	if err := dp.logs.Run(ctx); err != nil {
		dp.log.Error("flow logs ended", "err", err)
		dp.health.Warn("flow logs", fmt.Sprintf("nothing is learned or alerted: %v; restart the daemon", err))
	}
}

// onLog receives a record from the flow log.
func (w *workload) onLog(r flow.Record) {
	if w.checkLegacyNAT() && r.Direction == policy.Ingress && r.Verdict != policy.Allow {
		return // it has the proxy's port; the next packet is filtered by its own
	}
	w.dp.Report(w.id, r)
}

func (w *workload) onLogEnd(err error) { w.log.Error("flow log ended", "err", err) }

// takeLog opens the flow log of the namespace. It fails with EPERM if another process reads it.
func (w *workload) takeLog() (*firewall.Reader, error) {
	return firewall.NewReader(firewall.ReaderConfig{Namespace: w.Record().NetNS, Workload: w.id, Confirm: true, Probe: w.dp.traces.mine})
}

// freeLog reclaims the flow log from a process in the container that took it while no daemon was running. If it
// returns nil, flows are read from the sets, some seconds late.
func (w *workload) freeLog(g *nsHandle) *firewall.Reader {
	if g.logGap { // the first time it may be a former daemon's that is just ending
		g.searched = time.Now()
	}
	process, pid, free := g.ns.FreeLog()
	reader, err := w.takeLog()
	t := alert.Tampering{Time: w.dp.now(), Process: process, PID: pid, Harmless: true, Severity: alert.High,
		What:   "another program bound the flow log while the daemon was not reading it; the daemon has reclaimed it",
		Why:    "a program that binds the flow log can hide connections",
		Advice: fmt.Sprintf("stop that container, unless a program of yours reads NFLOG group %d there", firewall.LogGroup)}
	if err != nil {
		t.What = fmt.Sprintf("another program reads the flow log and has not released it: connections are reported up to %v late", UsageEvery)
	}
	switch {
	case err != nil && !g.logGap, err == nil && pid == 0:
	case !g.logTaken:
		w.alert(t)
		g.logTaken = true
	}
	if err != nil && g.logTaken {
		w.dp.health.Warn("log "+w.id, fmt.Sprintf("%s: %s: %v", w, t.What, errors.Join(err, free)))
	}
	g.logGap = true
	return reader
}

// followLog reads the flow log from now on, where there is a reader.
func (w *workload) followLog(g *nsHandle, r *firewall.Reader) error {
	if r == nil {
		return nil
	}
	if err := w.dp.logs.Add(r, w.onLog, w.onLogEnd); err != nil {
		return err
	}
	g.ns.LogTo(r)
	g.reader, g.logReported, g.logTaken = r, firewall.ReaderStats{}, false
	w.mu.Lock()
	w.reader = r
	w.mu.Unlock()
	w.dp.health.Warn("log "+w.id, "")
	return nil
}

// reopenFlowLog retries opening the flow log. It searches for the current reader only occasionally, because that
// scans all processes.
func (w *workload) reopenFlowLog(g *nsHandle) {
	if g.ns == nil || g.reader != nil {
		return
	}
	r, err := w.takeLog()
	if err != nil && time.Since(g.searched) >= sweepEvery {
		r = w.freeLog(g)
	}
	if err := w.followLog(g, r); err != nil {
		w.log.Error("flow log not read", "err", errors.Join(err, r.Close()))
	}
}

// leaveLog drains and closes the flow log.
func (w *workload) leaveLog(g *nsHandle) {
	if g.reader == nil {
		return
	}
	w.dp.logs.Remove(g.reader)
	w.checkLog(g)
	if err := g.reader.Close(); err != nil {
		w.log.Warn("flow log not closed", "err", err)
	}
	w.mu.Lock()
	w.reader = nil
	w.mu.Unlock()
	w.dp.counters.addReader(g.reader.Stats())
}

// checkLog raises an alert for forged log messages, and notes lost ones so that they are recovered from the sets.
func (w *workload) checkLog(g *nsHandle) {
	if g.reader == nil {
		return
	}
	now := g.reader.Stats()
	if now.Forged > g.logReported.Forged {
		w.alert(alert.Tampering{Time: w.dp.now(), Harmless: true, What: fmt.Sprintf(
			"flow records are forged: a rule that is not Bulkhead's logs to NFLOG group %d with its prefix; they were ignored", firewall.LogGroup)})
	}
	g.logGap = g.logGap || now.Lost+now.Doubtful > g.logReported.Lost+g.logReported.Doubtful
	g.logReported = now
}

// TopLogLosses names the workloads whose flow log lost most: ": shop/evil 97245, shop/web 3".
func (dp *Manager) TopLogLosses() string {
	type loser struct {
		name string
		lost uint64
	}
	var losers []loser
	for _, w := range dp.all() {
		w.mu.Lock()
		reader := w.reader
		w.mu.Unlock()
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
	for _, l := range losers[:min(len(losers), whoLostNames)] {
		names = append(names, fmt.Sprintf("%s %d", l.name, l.lost))
	}
	if len(names) == 0 {
		return ""
	}
	return ": " + strings.Join(names, ", ")
}

// counters are since the daemon's start.
type counters struct {
	overflow, transactions atomic.Uint64

	// Of readers that are closed; open ones are asked.
	records, lost, malformed, forged atomic.Uint64
}

func (c *counters) addReader(s firewall.ReaderStats) {
	c.records.Add(s.Records)
	c.lost.Add(s.Lost + s.Doubtful)
	c.malformed.Add(s.Malformed)
	c.forged.Add(s.Forged)
}

// routineGuards reads the flow log of the node, where the guards report. It retries while another program has the
// log.
func (dp *Manager) routineGuards(ctx context.Context) error {
	reader, err := firewall.NewReader(firewall.ReaderConfig{})
	for errors.Is(err, unix.EPERM) {
		dp.health.Warn("guards", fmt.Sprintf("guards drop forged frames but cannot report them: %v", err))
		select {
		case <-time.After(routine.RetryEvery):
		case <-ctx.Done():
			return nil
		}
		reader, err = firewall.NewReader(firewall.ReaderConfig{})
	}
	if err != nil {
		return fmt.Errorf("guards: %w", err)
	}
	dp.health.Warn("guards", "")
	dp.mu.Lock()
	dp.guards = reader
	dp.mu.Unlock()
	defer func() {
		dp.mu.Lock()
		dp.guards = nil
		dp.mu.Unlock()
		reader.Close()
		dp.counters.addReader(reader.Stats())
	}()
	return reader.RunGuards(ctx, func(r flow.Record, ifindex int) {
		w := dp.workloadByIfindex(ifindex)
		if w == nil {
			return // a guard that outlives its workload for a moment
		}
		r.Workload = w.id
		if r.Event == flow.Spoof && r.Client.Is6() {
			dp.awaitAddress(ctx, w, r)
			return
		}
		dp.Report(w.id, r)
	})
}

// Counters returns the totals of open and closed log readers.
func (dp *Manager) Counters() api.Counters {
	out := api.Counters{
		Records: dp.counters.records.Load(), Lost: dp.counters.lost.Load(), Malformed: dp.counters.malformed.Load(),
		Forged: dp.counters.forged.Load(), Overflow: dp.counters.overflow.Load(),
		Transactions: dp.counters.transactions.Load(),
	}
	add := func(r *firewall.Reader) {
		if r == nil {
			return
		}
		s := r.Stats()
		out.Records += s.Records
		out.Lost += s.Lost + s.Doubtful
		out.Malformed += s.Malformed
		out.Forged += s.Forged
	}
	for _, w := range dp.all() {
		w.mu.Lock()
		add(w.reader)
		w.mu.Unlock()
	}
	dp.mu.Lock()
	add(dp.guards)
	dp.mu.Unlock()
	return out
}

// Report passes on a flow record of a workload, unless it belongs to a trace probe.
func (dp *Manager) Report(id string, r flow.Record) {
	if r.Event == flow.Spoof {
		if me := dp.index.View().Workload(id); me != nil {
			dp.AddForeignSender(me.Service)
		}
	}
	if !dp.traces.mine(&r) {
		dp.useName(id, &r)
		dp.hooks.Flow(id, r)
	}
}
