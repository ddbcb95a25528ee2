package attach

import (
	"context"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
)

// journalEvery is the interval at which the journal of the plugin is read.
const journalEvery = 30 * time.Second

// AdoptJournals adopts containers that the plugin started under failurePolicy open, and raises an alert for each.
func (h *Handler) AdoptJournals(ctx context.Context) {
	for _, journal := range cni.Journals(h.cfg.Socket) {
		h.adoptJournal(ctx, journal)
	}
}

func (h *Handler) adoptJournal(ctx context.Context, journal cni.Journal) {
	list, err := journal.List()
	if err != nil {
		h.log.Error("journal of the plugin not read", "dir", journal.Dir, "err", err)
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
		case p.Switch: // its rules would have allowed everything
			defer h.learnAdopted(id, nil)
		default:
			defer h.learnAdopted(id, nil) // once all of them have their identity
			a := h.missingRulesAlert(h.index.View().Workload(id))
			a.Reason = fmt.Sprintf("%s ran without rules from %s: the daemon was unreachable (%s); its rules are active now",
				a.Client.Workload, p.Time.UTC().Format(time.RFC3339), p.Cause)
			a.Advice = "set failurePolicy to closed in the conflist, or find out why the daemon was down"
			h.alerts.Send(a)
		}
		if err := journal.Remove(id, ifname); err != nil {
			h.log.Error("journal of the plugin not cleared", "workload", id, "err", err)
		}
	}
}
