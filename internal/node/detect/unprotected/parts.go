package unprotected

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// parts is a set of the things that protect a subject. It is stored, so new parts go last.
type parts uint16

const (
	someRule parts = 1 << iota // a policy can deny some call
	ingress
	egress
	lookups
	closedNode
	quarantined

	// An isolated direction has these unless a rule allows all ports for every pod, or for every outside address.
	fromPods4
	fromWorld4
	toPods4
	toWorld4
	fromPods6
	fromWorld6
	toPods6
	toWorld6

	isolation           = ingress | egress
	fromPods, fromWorld = fromPods4 | fromPods6, fromWorld4 | fromWorld6
	toPods, toWorld     = toPods4 | toPods6, toWorld4 | toWorld6
	ofIPv4              = fromPods4 | fromWorld4 | toPods4 | toWorld4
)

// sides has the parts of each direction.
var sides = map[policy.Direction]struct{ isolated, pods, world parts }{
	policy.Ingress: {ingress, fromPods, fromWorld},
	policy.Egress:  {egress, toPods, toWorld},
}

// partsBy returns what a set of policies gives to a workload in mode enforce.
func partsBy(set *policy.Set, w *identity.Workload) (p parts) {
	r := state.RestrictionsBy(set, w)
	for i, has := range []bool{state.Restricts(set, w), r.Ingress, r.Egress, r.Lookups, r.Node} {
		if has {
			p |= 1 << i
		}
	}
	for _, side := range sides {
		if p&side.isolated != 0 {
			p |= side.pods | side.world
		}
	}
	return p &^ openedBy(set, w)
}

// openedBy returns the parts that a wide rule takes from a workload, whichever policies isolate it.
func openedBy(set *policy.Set, w *identity.Workload) (opened parts) {
	for d, side := range sides {
		wide := state.WideRulesOf(set, w, d)
		if wide.Reach == 0 {
			continue
		}
		if wide.Everyone {
			opened |= side.isolated
		}
		for class, part := range map[state.Reach]parts{
			state.PodsIPv4: side.pods & ofIPv4, state.WorldIPv4: side.world & ofIPv4,
			state.PodsIPv6: side.pods &^ ofIPv4, state.WorldIPv6: side.world &^ ofIPv4,
		} {
			if wide.Reach&class != 0 {
				opened |= part
			}
		}
	}
	return opened
}

// unreachable returns the parts of some isolated directions for the address family that a workload lacks. A stand-in has no
// addresses, and may get any.
func unreachable(x *identity.Workload, isolated parts) (p parts) {
	for _, side := range sides {
		if isolated&side.isolated != 0 {
			p |= side.pods | side.world
		}
	}
	switch has4, has6 := slices.ContainsFunc(x.Addrs, netip.Addr.Is4), slices.ContainsFunc(x.Addrs, netip.Addr.Is6); {
	case has4 == has6:
		return 0
	case has4:
		return p &^ ofIPv4
	}
	return p & ofIPv4
}

// protection is what all workloads of a subject have in common.
type protection struct {
	written parts // by its policies, in any mode
	mode    policy.Mode
}

// active returns the parts that block calls.
func (p protection) active() parts {
	if p.mode != policy.Enforce {
		return 0
	}
	return p.written
}

func protectionOf(s *state.State, sub subject, workloads ...*identity.Workload) protection {
	if sub.quarantine != "" {
		if s.Ordered.Sets()[sub.target()] == nil {
			return protection{mode: policy.Enforce}
		}
		return protection{quarantined, policy.Enforce}
	}

	p := protection{^quarantined, policy.Enforce}
	for _, w := range workloads {
		p.written &= partsBy(s.Policies.Set, w)
		p.mode = min(p.mode, modeOf(s.Modes, w))
	}
	return p
}

// carriesMode reports whether a policy enforces the workloads that it selects.
func carriesMode(p *policy.Policy) bool { return p.WorkloadMode() == policy.Enforce }

func modeOf(modes *state.Modes, w *identity.Workload) policy.Mode {
	return modes.ModeOf(identity.Peer{Kind: identity.Pod, Workload: w})
}
