package desired

import (
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func onDenyFor(o config.OnDeny, d policy.Direction) policy.OnDeny {
	if d == policy.Egress {
		return o.Egress
	}
	return o.Ingress
}

// WithDenyActions fills in the deny action of both sides. It falls back to Drop if the kernel cannot reject.
func WithDenyActions(o config.OnDeny, s policy.Sides) policy.Sides {
	s.Egress.OnDeny = s.Egress.OnDeny.Or(o.Egress)
	s.Ingress.OnDeny = s.Ingress.OnDeny.Or(o.Ingress)
	if firewall.NoReject() {
		s.Egress.OnDeny = policy.Drop
		s.Ingress.OnDeny = policy.Drop
	}
	return s
}

// DenyAction returns "reject" or "drop" for a denial at one end, or "" if the packet passes.
func DenyAction(o config.OnDeny, s policy.SideDecision, d policy.Direction, m policy.Mode) string {
	if s.Under(m) != policy.Deny {
		return ""
	}
	if firewall.NoReject() {
		return policy.Drop.Verb()
	}
	return s.OnDeny.Or(onDenyFor(o, d)).Verb()
}

// Outcome is [state.Outcome].
func Outcome(d policy.Decision, client, server policy.Mode) policy.Verdict {
	return state.Outcome(d, client, server)
}
