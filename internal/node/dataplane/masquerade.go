package dataplane

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// masqueradeEvery is the interval at which masqueraded clients are read.
const masqueradeEvery = time.Second

// routineMasquerade reports connections that the node masqueraded until ctx ends.
func (dp *Manager) routineMasquerade(ctx context.Context) error {
	tick := aligned.Tick(masqueradeEvery)
	written := make(chan struct{}, 1)
	hear, rest := written, (<-chan time.Time)(nil)
	stop, err := firewall.HearRules(written, dp.hostGuards)
	if err != nil {
		dp.log.Warn("rules that masquerade are noticed a second late", "err", err)
	}
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-hear:
			dp.checkGuards()
			dp.startMasqueradeFilter()
			hear, rest = nil, time.After(masqueradeEvery/10) // somebody may write a lot
			continue
		case <-rest:
			hear, rest = written, nil
			continue
		case <-tick:
			tick = aligned.Tick(masqueradeEvery)
		}
		dp.checkGuards()
		dp.startMasqueradeFilter()
		records, err := dp.masquerade.Read(func(a netip.Addr) string {
			if w := dp.index.View().Owner(a); w != nil {
				return w.ID
			}
			return ""
		})
		if err != nil {
			dp.log.Warn("cannot determine masqueraded clients", "err", err)
		}
		for _, r := range records {
			if w := dp.index.View().Workload(r.Workload); w != nil && r.Verdict == policy.Deny && dp.desired.Snapshot().Modes.Of(w.Service) != policy.Enforce {
				r.Event, r.Verdict = flow.NewConnection, policy.Alert
			}
			dp.Report(r.Workload, r)
		}
	}
}

// startMasqueradeFilter starts filtering masqueraded clients once the node tracks connections.
func (dp *Manager) startMasqueradeFilter() {
	if needed, err := dp.masquerade.Needed(); err != nil || !needed { // somebody may just be writing: a second later, then
		return
	}
	text := ""
	if err := dp.masquerade.Begin(); err != nil {
		text = "masqueraded clients are treated as the node: " + err.Error()
	}
	dp.health.Warn("masquerade", text)
}

// masqueraded is what was last applied about clients that are masqueraded.
type masqueraded struct {
	spec    firewall.Spec
	self    []policy.Entry
	applied bool
}

// syncMasqueradeFilter applies the ingress policy of the workload to its masqueraded clients on the node.
func (w *workload) syncMasqueradeFilter(g *nsHandle, state *desired.Snapshot, spec firewall.Spec) {
	var self []policy.Entry
	view := w.dp.index.View()
	if spec.Mode != policy.Learn {
		self = state.Policies.Set.DeniedToItself(view, view.Workload(w.id))
	}
	if g.masqueraded.applied && g.masqueraded.spec.Equal(spec) && slices.Equal(g.masqueraded.self, self) {
		return
	}
	err := w.dp.masquerade.Put(w.id, spec, self)
	if err != nil {
		w.log.Warn("masqueraded clients count as the node", "err", err)
	}
	g.masqueraded = masqueraded{spec, self, err == nil}
}

// Masqueraded reports whether a record shows the node in place of a masqueraded client, which is reported separately.
func (dp *Manager) Masqueraded(r *flow.Record, client identity.Peer) bool {
	return client.Kind == identity.Node && r.Direction == policy.Ingress && r.Sensor == flow.InNamespace && r.Event != flow.Usage &&
		dp.masquerade.Hides(*r)
}
