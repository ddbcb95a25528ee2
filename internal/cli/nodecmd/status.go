package nodecmd

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

func (a *app) status() *cobra.Command {
	return a.Everyday(a.NodeFlag(&cobra.Command{
		Use:   "status",
		Short: "Show what is enforced, and what needs attention",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := a.statusResult(cmd.Context())
			if err != nil {
				return err
			}
			return cli.Render(a.Env, r, PrintStatus)
		},
	}), "also show the daemons, their versions and their totals")
}

// StatusResult is the result of "status".
type StatusResult struct {
	api.Status

	OnlyNode    string        `json:"onlyNode,omitempty"`    // the value of --node
	Summary     *summary      `json:"summary,omitempty"`     // of all nodes; nil with --node, or if the daemon is too old
	Notices     []notice      `json:"notices,omitempty"`     // at most one of each kind
	Unprotected []unprotected `json:"unprotected,omitempty"` // adds advice to the list of the daemon
}

// notice is a condition for which there is a command.
type notice struct {
	Kind   string          `json:"kind"`
	Count  int             `json:"count"`
	Advice []advice.Advice `json:"advice"`
}

// The kinds of notices, and what each counts.
const (
	noticeEmergency   = "emergency"   // the switch, which is on
	noticeAlerts      = "alerts"      // open alerts
	noticeUnconfirmed = "unconfirmed" // workloads whose rules are not confirmed
	noticeNoRules     = "no-rules"    // workloads without rules
	noticeAdoptable   = "adoptable"   // containers that run without Bulkhead, and could have rules
	noticeDegraded    = "degraded"    // workloads with an error or without a guard
	noticePending     = "pending"     // the change that waits for confirmation
	noticeQuarantines = "quarantines" // those that users have set for no alert; it has one command for each
	noticeMissing     = "missing"     // nodes that do not answer, and are not forgotten
	noticeForgotten   = "forgotten"   // nodes whose daemons the cluster refuses; it has one command for each
)

// notice returns the count and the command of a notice, or 0 if the result has none of that kind.
func (r *StatusResult) notice(kind string) (count int, command string) {
	if i := slices.IndexFunc(r.Notices, func(n notice) bool { return n.Kind == kind }); i >= 0 {
		return r.Notices[i].Count, r.Notices[i].Advice[0].Command
	}
	return 0, ""
}

// unprotected is a container without rules. Its advice is to adopt it, and then to restart it.
type unprotected struct {
	api.Unprotected
	Advice []advice.Advice `json:"advice,omitempty"`
}

func (a *app) statusResult(ctx context.Context) (StatusResult, error) {
	s, err := a.NodesStatus(ctx)
	if err != nil {
		return StatusResult{}, err
	}
	a.findRemovedRules(ctx, &s)

	r := StatusResult{Status: s, OnlyNode: a.Node}
	if a.Node == "" {
		r.Summary = a.summarize(ctx, s)
	}
	r.addUnprotected(a.Platform())
	r.addNotices(a.Platform())
	r.addReadmissions(a.Platform())
	if len(s.Quarantines) > 0 {
		list, _ := a.Client().Quarantines(ctx) // the sentences of the daemon have the commands too
		r.addReleases(a.Platform(), list.Quarantines)
	}
	return r, nil
}

// addReleases states the purpose of the commands in the sentences about quarantines.
func (r *StatusResult) addReleases(p cli.Platform, list []api.Quarantine) {
	n := notice{Kind: noticeQuarantines}
	for _, q := range list {
		if q.Alert != "" || q.Since.IsZero() {
			continue
		}
		release := advice.Advice{Command: p.Invoked(command.Release(p.Name(q.Name)).String()), Purpose: advice.Release}
		if q.Kind == api.QuarantineOfService {
			release.Services = []string{q.Name}
		}
		n.Advice = append(n.Advice, release)
	}
	n.Count = len(n.Advice)
	if n.Count > 0 {
		r.Notices = append(r.Notices, n)
	}
}

func (r *StatusResult) addReadmissions(p cli.Platform) {
	n := notice{Kind: noticeForgotten}
	for _, m := range r.Missing {
		if m.Forgotten {
			n.Advice = append(n.Advice, advice.Advice{Command: p.Invoked(command.ReadmitNode(m.Node).String()), Purpose: advice.Readmit})
		}
	}
	n.Count = len(n.Advice)
	if n.Count > 0 {
		r.Notices = append(r.Notices, n)
	}
}

func (r *StatusResult) addUnprotected(p cli.Platform) {
	for _, u := range r.Status.Unprotected {
		row := unprotected{Unprotected: u}
		if !u.HostNetwork {
			adopt := command.Adopt(p.Name(containerName(u)))
			row.Advice = append(row.Advice, advice.Advice{Command: p.Invoked(adopt.String()), Purpose: advice.Repair})
		}
		if !u.HostNetwork && u.Restart != "" {
			restart := advice.Advice{Command: u.Restart, Purpose: advice.Restart}
			if u.Service != "" {
				restart.Services = []string{u.Service}
			}
			row.Advice = append(row.Advice, restart)
		}
		r.Unprotected = append(r.Unprotected, row)
	}
}

func (r *StatusResult) addNotices(p cli.Platform) {
	add := func(kind string, count int, purpose advice.Purpose, line string) {
		if count > 0 {
			r.Notices = append(r.Notices, notice{kind, count, []advice.Advice{{Command: p.Invoked(line), Purpose: purpose}}})
		}
	}

	if r.Emergency != nil {
		add(noticeEmergency, 1, advice.Enforce, command.Lift().String())
	}
	if r.Pending != nil {
		add(noticePending, 1, advice.Record, "bulkhead policy confirm")
	}
	if r.Summary != nil {
		add(noticeAlerts, r.Summary.OpenAlerts, advice.Inspect, command.Alerts().Flag("-A").String())
		add(noticeUnconfirmed, r.Protection[api.ProtectionUnconfirmed], advice.Inspect, "bulkhead workloads -A")
		add(noticeNoRules, r.Protection[api.ProtectionNone], advice.Inspect, "bulkhead workloads -A")
	}

	var adoptable, degraded, missing int
	for _, m := range r.Missing {
		if !m.Forgotten {
			missing++
		}
	}
	for _, u := range r.Unprotected {
		if !u.HostNetwork {
			adoptable++
		}
	}
	for _, n := range r.Nodes {
		degraded += len(n.Degraded)
	}
	add(noticeAdoptable, adoptable, advice.Inspect, "bulkhead adopt")
	add(noticeDegraded, degraded, advice.Inspect, command.Doctor("").String())
	add(noticeMissing, missing, advice.Inspect, command.Doctor("").String())
}
