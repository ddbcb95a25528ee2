package dataplane

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/internal/node/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// meter reads the counters of one workload and remembers what it has reported.
type meter struct {
	*firewall.Meter
	overflow uint64
	began    bool // overflow is a figure that was read
	full     bool // sets are full, and that was told
}

// openMeter is called once the workload's rules are active.
func (w *workload) openMeter(g *nsHandle) error {
	if g.meter != nil {
		return nil
	}
	r := w.Record()
	m, err := firewall.NewMeter(firewall.MeterConfig{Namespace: r.NetNS, Workload: w.id, Addrs: store.AddrsOf(r.Interfaces), Of: g.ns})
	if err != nil {
		return err
	}
	g.meter = &meter{Meter: m}
	w.openTransfers(g)
	w.readUsage(g) // what was met while nobody listened is told now
	return nil
}

// ReadUsage reports the traffic of all workloads since their last periodic reading. The flow log has only the first
// connection to a peer and port, so only the counters show that a retry succeeded after a refusal.
func (dp *Manager) ReadUsage(ctx context.Context) error {
	for _, w := range dp.all() {
		err := w.onRoutine(ctx, func(g *nsHandle) error {
			w.readUsage(g)
			return nil
		})
		if err != nil && !errors.Is(err, ErrWithdrawn) {
			return fmt.Errorf("the counters of %s were not read: %w", w, err)
		}
	}
	return nil
}

// readUsage reports the traffic since the last reading: volumes, repeated denials, full sets, and flows that the log
// missed.
func (w *workload) readUsage(g *nsHandle) {
	if g.meter == nil {
		return
	}
	g.meter.Unheard, g.meter.Passed = g.logGap, w.passed()
	u, err := g.meter.Read()
	if err != nil {
		w.dp.netlinkErrors.Count(telemetry.NetlinkCounters, err)
		w.log.Warn("counters not read", "err", err)
		return
	}
	g.logGap = g.reader == nil
	mode := w.Active().Spec.Mode
	for _, r := range slices.Concat(u.Met, u.Seen, u.Denied) {
		switch {
		case r.Verdict == policy.Allow:
		case mode == policy.Enforce:
			r.Event = flow.Denied
		default: // the set is the same; what was in it passed
			r.Event, r.Verdict = flow.NewConnection, policy.Alert
		}
		w.dp.Report(w.id, r)
	}
	now := u.Counters[firewall.CounterOverflow]
	if g.meter.began && now > g.meter.overflow {
		w.dp.counters.overflow.Add(now - g.meter.overflow)
	}
	g.meter.overflow, g.meter.began = now, true
	sets := u.Sets
	w.seenFill.Store(&sets)
	w.reportFullSets(g, sets)
}

// passed is how many bytes the host's ends of the workload's interfaces had seen when they were looked at; zero: not
// known, or too long ago.
func (w *workload) passed() (bytes uint64) {
	links := w.dp.host.Links()
	if links == nil || time.Since(links.At) > 2*hostnet.PollInterval {
		return 0
	}
	for _, i := range w.Record().Interfaces {
		l, known := links.Of[i.HostIndex]
		if !known {
			return 0
		}
		bytes += l.Received + l.Sent
	}
	return bytes
}

// reportFullSets warns about full sets and raises one alert that names the main cause.
func (w *workload) reportFullSets(g *nsHandle, sets []firewall.SetFill) {
	sets = slices.DeleteFunc(slices.Clone(sets), func(s firewall.SetFill) bool { return !s.Full() })
	text := ""
	if len(sets) > 0 {
		view := w.dp.index.View()
		var names []string
		for _, s := range sets {
			name := s.Set
			if s.OfMost*10 > s.Elements { // who has less is not to blame
				name += fmt.Sprintf(" (at least %d of %d elements for %s)", s.OfMost, s.Elements, addrName(view, s.Most))
			}
			names = append(names, name)
		}
		text = w.String() + ": sets " + strings.Join(names, ", ") + " are full: new peers are filtered, but neither reported nor counted"
		if !g.meter.full {
			now, most := w.dp.now(), sets[0]
			a := alert.Alert{Kind: alert.Bound, Severity: alert.High, Time: now, First: now, Last: now, Count: 1, Node: w.dp.cfg.Node,
				Client: alert.Party{Service: "world", Addr: most.Most}, Server: alert.Party{Workload: w.String()}, Reason: text, Verdict: policy.Allow,
				Advice: "find out what fills them: a scan, or a client of very many peers; they drain within a minute after it ends"}
			if owner := view.Owner(most.Most); owner != nil {
				a.Client.Service, a.Client.Workload = owner.Service.String(), owner.Namespace+"/"+owner.Name
			}
			w.dp.alerts.Send(a)
		}
	}
	g.meter.full = len(sets) > 0
	w.dp.health.Warn("sets "+w.id, text)
}

// addrName is an address with whose it is, where that is known.
func addrName(view *identity.View, a netip.Addr) string {
	if owner := view.Owner(a); owner != nil {
		return fmt.Sprintf("%s (%s/%s)", a, owner.Namespace, owner.Name)
	}
	return a.String()
}

// bulkBytes is the traffic in one interval from which the open connections of a workload are listed.
const bulkBytes = 1 << 20

// Volume is the traffic of a workload in one interval.
type Volume struct {
	From, To  time.Time           // From is zero if Sent is not known
	Sent      uint64              // bytes, as counted by the host interfaces
	Transfers []sockdiag.Transfer // the large TCP connections
}

// sent has the byte counters of a workload at the last reading.
type sent struct {
	bytes, received uint64
	at              time.Time
}

// readVolume reports the traffic since the last reading.
func (w *workload) readVolume(g *nsHandle) {
	links := w.dp.host.Links()
	if links == nil || !links.At.After(g.sent.at) {
		return
	}
	before, now := g.sent, sent{at: links.At}
	for _, i := range w.Record().Interfaces {
		now.bytes += links.Of[i.HostIndex].Received
		now.received += links.Of[i.HostIndex].Sent
	}
	g.sent = now
	if !before.at.IsZero() && now.bytes >= before.bytes {
		bulk := now.bytes+now.received >= before.bytes+before.received+bulkBytes
		w.dp.hooks.Sent(w, Volume{From: before.at, To: now.at, Sent: now.bytes - before.bytes, Transfers: w.readTransfers(g, bulk)})
	}
}

// openTransfers starts measuring connections. Without it, edges count only the bytes of first packets.
func (w *workload) openTransfers(g *nsHandle) {
	var err error
	if g.transfers, err = procinfo.OpenTransfers(w.Record().NetNS); err != nil {
		w.log.Debug("transfers not measured", "err", err)
	}
	w.readTransfers(g, w.adopted) // the previous daemon has counted these
}

func (w *workload) readTransfers(g *nsHandle, listOpen bool) []sockdiag.Transfer {
	if g.transfers == nil {
		return nil
	}
	list, err := g.transfers.Read(listOpen)
	if err != nil {
		w.log.Debug("transfers not read", "err", err)
	}
	return list
}

// closeTransfers reports the last connections, since a job may end before the next reading.
func (w *workload) closeTransfers(g *nsHandle) {
	if g.transfers != nil {
		w.dp.hooks.Sent(w, Volume{To: w.dp.now(), Transfers: w.readTransfers(g, false)})
		_ = g.transfers.Close()
	}
}
