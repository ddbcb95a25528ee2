package attach

import (
	"fmt"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxEnds limits the list of connections that adopting a container would end.
const maxEnds = 20

// predictEnds finds the connections that rules would close, given that all candidates that need no confirmation are
// adopted together. A candidate that would lose connections needs confirmation. It then stays unknown to the others, whose
// connections to it may be denied in turn, so the evaluation repeats until no further candidate has to wait.
func (h *Handler) predictEnds(list []candidate) {
	for again := true; again; {
		again = false
		expected := expectedOwners(list)
		for i := range list {
			cand := &list[i]
			if len(cand.row.Ends) > 0 || cand.row.Mode != policy.Enforce.String() {
				continue
			}
			cand.row.Ends = h.deniedOpen(cand, expected)
			if len(cand.row.Ends) > 0 && cand.row.Waits == "" && !cand.unchained {
				cand.row.Waits = "policy would close some of its connections"
				again = true
			}
		}
	}
}

// expectedOwners returns the identities of the candidates that need no confirmation, by address.
func expectedOwners(list []candidate) map[netip.Addr]*identity.Workload {
	owners := map[netip.Addr]*identity.Workload{}
	for _, cand := range list {
		if cand.row.Waits != "" {
			continue
		}
		for _, a := range cand.Addrs {
			owners[a] = cand.identity
		}
	}
	return owners
}

// deniedOpen names up to maxEnds open connections of a candidate that policy denies.
func (h *Handler) deniedOpen(cand *candidate, expected map[netip.Addr]*identity.Workload) (names []string) {
	for _, open := range cand.open {
		if len(names) < maxEnds && h.denies(cand.identity, open, expected) {
			names = append(names, h.nameOpen(cand.identity, open))
		}
	}
	return names
}

// nameOpen formats an open connection for display.
func (h *Handler) nameOpen(self *identity.Workload, c procinfo.OpenConnection) string {
	view := h.index.View()
	client := view.Peer(c.Client).String()
	server := view.Peer(c.Server).String()
	if c.Direction == policy.Egress {
		client = self.Service.String()
	} else {
		server = self.Service.String()
	}
	return fmt.Sprintf("%s → %s TCP/%d", client, server, c.Port)
}
