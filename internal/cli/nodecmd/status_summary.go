package nodecmd

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/alertcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// summary has the counts of the first line of the status, and the services that qualify them.
type summary struct {
	Services   int `json:"services"` // that run, or are between runs
	Enforced   int `json:"enforced"`
	OpenAlerts int `json:"openAlerts"`

	Partial []string `json:"partial,omitempty"` // their rules block some calls, but they do not count as enforced
	Open    []string `json:"open,omitempty"`    // every pod or every address can call some port; omitted while nothing is enforced
	LeftOut []string `json:"leftOut,omitempty"` // they use the host network, and are not among Services
	Stopped []string `json:"stopped,omitempty"` // they are among Services, but do not run; omitted if all services or none are enforced
}

// summarize returns nil if the daemon does not have the facts, such as one of an earlier release.
func (a *app) summarize(ctx context.Context, s api.Status) *summary {
	if s.Protection == nil && s.Workloads > 0 {
		return nil
	}
	modes, err := a.RawClient().Modes(ctx)
	if err != nil {
		return nil
	}
	open, err := alertcmd.CountOpen(ctx, a.Env)
	if err != nil {
		return nil
	}

	sum := summary{OpenAlerts: open}
	for _, m := range modes {
		sum.add(m)
	}
	if sum.Enforced+len(sum.Partial) == 0 { // the first line says it all
		sum.Open, sum.LeftOut, sum.Stopped = nil, nil, nil
	}
	if sum.Enforced == sum.Services {
		sum.Stopped = nil
	}
	return &sum
}

func (s *summary) add(m api.ServiceMode) {
	if m.Protection.Status == "" && m.Life != string(directory.BetweenRuns) {
		if m.Life == string(directory.Running) && m.Restrictions == nil {
			s.LeftOut = append(s.LeftOut, m.Service)
		}
		return
	}

	s.Services++
	if m.Protection.Status == "" {
		s.Stopped = append(s.Stopped, m.Service)
	}
	switch {
	case rollout.IsEnforced(m):
		s.Enforced++
	case m.Protection.Status == api.ProtectionEnforced:
		s.Partial = append(s.Partial, m.Service)
	}

	// An older daemon reports only the isolation.
	r := cmp.Or(m.Restrictions, &api.Restrictions{Ingress: slices.Contains(m.Isolated, policy.Ingress.String())})
	blocks := m.Mode == policy.Enforce.String() && m.Protection.Status != api.ProtectionNone
	if m.Protection.Status != "" && !r.Quarantine && (!blocks || r.OpenToAll()) {
		s.Open = append(s.Open, m.Service)
	}
}
