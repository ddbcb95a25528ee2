package attach

import (
	"context"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

// cniJournalEvery is the interval at which the CNI journal is read.
const cniJournalEvery = 30 * time.Second

// AdoptCNIJournals adopts containers that the plugin started without the daemon. It raises an alert for each whose rules
// could have blocked something.
func (h *Handler) AdoptCNIJournals(ctx context.Context) {
	for _, cniJournal := range cni.Journals(h.cfg.Socket) {
		h.adoptCNIJournal(ctx, cniJournal)
	}
}

func (h *Handler) adoptCNIJournal(ctx context.Context, cniJournal cni.Journal) {
	list, err := cniJournal.List()
	if err != nil {
		h.log.Error("journal of the CNI plugin not read", "dir", cniJournal.Dir, "err", err)
	}
	for _, p := range list {
		id := p.Request.ContainerID
		ifname := p.Request.IfName
		err := h.attach(ctx, attachment{CNIRequest: p.Request})
		switch {
		case api.HasCode(err, api.BadRequest): // a retry would fail too
			h.log.Warn("workload of the journal forgotten", "workload", id, "err", err)
		case err != nil:
			h.log.Error("workload of the journal not adopted", "workload", id, "err", err)
			continue
		case p.Switch, p.Grace && !h.desired.Snapshot().MayEnforce(): // its rules would have allowed everything
			defer h.learnAdopted(id, nil)
		default:
			defer h.learnAdopted(id, nil) // once all of them have their identity
			a := h.missingRulesAlert(h.index.View().Workload(id))
			a.Reason = fmt.Sprintf("%s ran without rules from %s: the daemon was unreachable (%s); its rules are active now",
				clientName(a), p.Time.UTC().Format(time.RFC3339), p.Cause)
			a.Advice = "set failurePolicy to closed in the conflist, or find out why the daemon was down"
			if p.Grace {
				a.Advice = "enforcement began while the daemon was down; find out why it was down"
			}
			h.alerts.Send(a)
		}
		if err := cniJournal.Remove(id, ifname); err != nil {
			h.log.Error("journal of the CNI plugin not cleared", "workload", id, "err", err)
		}
	}
}

// StartsWithoutDaemon reports whether the plugin would now let a container start without the daemon, by the failure policy
// that the installer was last given. known is false if the installer has not run.
func (h *Handler) StartsWithoutDaemon() (starts, known bool) {
	r := install.ReadRecord(h.cfg.StateDir)
	starts = r.FailurePolicy == "open" || downtime.Files(h.cfg.Socket).SwitchIsOn() || h.inGrace()
	return starts, !r.Since.IsZero()
}

// inGrace reports whether the failure policy is auto and nothing is enforced.
func (h *Handler) inGrace() bool {
	return install.ReadRecord(h.cfg.StateDir).Policy() == "auto" && downtime.Files(h.cfg.Socket).InGrace(h.cfg.StateDir)
}
