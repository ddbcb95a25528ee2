package impact

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// markDeniedByPeer states in the rows of one service which gains the service at the other end does not allow. set has the
// policies after the change.
func markDeniedByPeer(u *effect.Universe, rows []api.PermissionChange, changes []timedChange, set *policy.Set) {
	type gain struct{ direction, peer, ports string }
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

		// A row names either the peer's service or one of its variants.
		for _, peer := range []string{c.Peer.Name, c.Peer.String()} {
			key := gain{c.Direction.String(), peer, c.Gained.String()}
			if len(denied) > 0 {
				someDenied[key] = c.Peer
			}
			if !denied.Equal(c.Gained) {
				someAllowed[key] = true
			}
		}
	}

	for i, row := range rows {
		key := gain{row.Direction, row.Peer, row.Gains}
		peer := someDenied[key]
		if peer == nil {
			continue
		}
		calls := "them"
		if someAllowed[key] {
			calls = "some of them"
		}
		rows[i].DeniedByPeer = "the policies of " + peer.DisplayName(u.Words) + " still deny " + calls
	}
}
