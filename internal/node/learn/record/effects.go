package record

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxGains limits the listed peers of one service and direction.
const maxGains = 4

// resultingModes returns the known services whose mode differs, whichever setting or policy caused that.
func (c transition) resultingModes() (out []api.RecordedEdit) {
	before, after := c.Before.Modes, c.After.Modes
	if before == after {
		return nil
	}
	services := slices.Concat(before.Named(), after.Named())
	for _, w := range c.After.View.Workloads {
		services = append(services, w.Service)
	}
	slices.SortFunc(services, resolve.CompareServices)
	for _, s := range slices.Compact(services) {
		if s.Name != "" && !state.IsMembership(s) {
			out = appendEdit(out, api.EditMode, s, before.Of(s).String(), after.Of(s).String())
		}
	}
	return out
}

// widened returns the gains of the services that run on this node. The other nodes record theirs, so a node that a
// change does not concern evaluates nothing.
func (c transition) widened() (out []api.Widening) {
	view, before, after := c.After.View, c.Before.Policies.Set, c.After.Policies.Set
	var edited []identity.Service
	for _, w := range view.Workloads {
		if !view.IsHere(w) || w.HostNetwork {
			continue
		}
		released := c.Before.QuarantineOf(w) != nil && c.After.QuarantineOf(w) == nil
		opened := api.Widening{Service: w.Service.String()}
		if (released || (c.Before.Enforces(w) && !c.After.Enforces(w))) && !slices.Contains(out, opened) {
			out = append(out, opened)
		}
		if !before.SameFor(after, w) && !slices.Contains(edited, w.Service) {
			edited = append(edited, w.Service)
		}
	}
	if len(edited) == 0 {
		return out
	}

	u := effect.NewUniverse(view, before, after)
	for _, s := range edited {
		for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
			out = append(out, gains(u, s, d, before, after)...)
		}
	}
	return out
}

func gains(u *effect.Universe, s identity.Service, d policy.Direction, before, after *policy.Set) (out []api.Widening) {
	for _, subject := range u.Of(s) {
		for _, c := range u.ChangesAt(subject, d, before, after) {
			if len(c.Gained) == 0 || len(out) == maxGains {
				continue
			}
			gain := api.Widening{Service: s.String(), Direction: d.String(), Peer: c.Peer.Name, Ports: c.Gained.String()}
			if !slices.Contains(out, gain) {
				out = append(out, gain)
			}
		}
	}
	return out
}
