package impact

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxCommands limits the result of [Commands].
const maxCommands = 5

// Keeps reports whether merged has every gain and every loss of permissions from base to changed.
func Keeps(view *identity.View, base, changed, merged *policy.Set) bool {
	u := effect.NewUniverse(view, base, changed, merged)
	for _, subject := range u.Affected(base, changed) {
		for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
			before, wanted, after := u.Access(base, subject, d), u.Access(changed, subject, d), u.Access(merged, subject, d)
			reversed := func(peer *effect.Party) bool {
				was, want, is := before.Allowed(peer), wanted.Allowed(peer), after.Allowed(peer)
				return len(want.Without(was).Without(is))+len(was.Without(want).And(is)) > 0
			}
			if slices.ContainsFunc(u.Peers(subject, d, base, changed, merged), reversed) {
				return false
			}
		}
	}
	return true
}

// Commands returns the "allow" and "deny" commands that make the permanent difference between two sets. It returns nil if
// that takes many, if a part of the difference is not a call that they can name, or if a denial would be refused.
func Commands(view *identity.View, before, after *policy.Set, canDeny func(command.Call) bool) (out []advice.Advice) {
	u := effect.NewUniverse(view, before, after)
	for c := range u.Changes(effect.Permanent(before), effect.Permanent(after)) {
		if c.Subject.Kind == effect.Labelled || c.Peer.Kind == effect.Labelled {
			continue // the commands for a service cover the future pods with its labels
		}
		outside := slices.Contains([]effect.Kind{effect.Name, effect.Block, effect.World}, c.Peer.Kind)
		if !c.Subject.IsService() || (!c.Peer.IsService() && !outside) || len(c.Except) > 0 {
			return nil
		}

		call := command.Call{Client: c.Peer.Name, Server: c.Subject.Name}
		if c.Direction == policy.Egress {
			call.Client, call.Server = call.Server, call.Client
		}
		for i, span := range slices.Concat(c.Lost, c.Gained) {
			if span.Low.Protocol() != span.High.Protocol() || !span.Low.Protocol().HasPorts() {
				return nil
			}
			call.Protocol, call.Port, call.EndPort = span.Low.Protocol().String(), max(span.Low.Port(), 1), span.High.Port()
			next, purpose := command.Allow(call), advice.Allow
			if i < len(c.Lost) {
				if !canDeny(call) {
					return nil
				}
				next, purpose = command.Deny(call), advice.Deny
			}
			out = advice.Merge(out, advice.Advice{Command: next.String(), Purpose: purpose, Calls: []advice.Call{call.Subject()}})
		}
		if len(out) > maxCommands {
			return nil
		}
	}
	return out
}
