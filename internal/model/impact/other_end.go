package impact

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// markDeniedByPeer states in the rows of one service which gains the service at the other end does not allow. set and modes
// are those after the change.
func markDeniedByPeer(u *effect.Universe, rows []api.PermissionChange, changes []timedChange, set *policy.Set, modes *state.Modes) {
	type gain struct{ subject, direction, peer, ports string }
	someDenied, someAllowed := map[gain]*effect.Party{}, map[gain]bool{}
	for _, c := range changes {
		betweenServices := c.Subject.IsService() && c.Peer.IsService()
		if len(c.Gained) == 0 || !betweenServices {
			continue
		}
		opposite := policy.Ingress
		if c.Direction == policy.Ingress {
			opposite = policy.Egress
		}
		denied := c.Gained.Without(u.Access(set, c.Peer, opposite).Allowed(c.Subject))

		// A row names either the two services or their variants.
		for _, ends := range [][2]string{{c.Subject.Name, c.Peer.Name}, {c.Subject.String(), c.Peer.String()}} {
			key := gain{ends[0], c.Direction.String(), ends[1], c.Gained.String()}
			if len(denied) > 0 {
				someDenied[key] = c.Peer
			}
			if !denied.Equal(c.Gained) {
				someAllowed[key] = true
			}
		}
	}

	for i, row := range rows {
		key := gain{row.Service, row.Direction, row.Peer, row.Gains}
		peer := someDenied[key]
		if peer == nil {
			continue
		}
		calls := "them"
		if someAllowed[key] {
			calls = "some of them"
		}
		rows[i].DeniedByPeer = "the policies of " + peer.DisplayName(u.Words) + " still deny " + calls
		if why := whyNotBlocked(u, peer, modes); why != "" {
			rows[i].DeniedByPeer += ", but " + why
		}
	}
}
