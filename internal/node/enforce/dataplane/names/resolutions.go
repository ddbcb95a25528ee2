package names

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Resolutions returns what the workload knows about the hosts that match a pattern. It leaves their Workload empty.
func (t *Tracker) Resolutions(pattern string) (out []resolve.Resolution) {
	isHost := func(name string) bool { return policy.MatchesName(pattern, name) }
	for _, k := range t.known.Known(false) {
		leadsToHost := func(chain []string) bool { return chain[0] == k.Name && slices.ContainsFunc(chain, isHost) }
		chains := t.known.Lookups(k.Addr)
		if i := slices.IndexFunc(chains, leadsToHost); i >= 0 {
			out = append(out, resolve.Resolution{
				Asked: k.Name, Addr: k.Addr, Names: t.known.Of(k.Addr), Targets: chains[i][1:],
				Replaced: k.Replaced, Expires: cmp.Or(k.TTLEnd, k.Until),
			})
		}
	}
	for name, srv := range t.Aliases.Origins(isHost) {
		out = append(out, resolve.Resolution{Asked: name, SRV: srv})
	}
	return out
}
