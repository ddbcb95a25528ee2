package impact

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lookupChanges returns the lasting differences in the names that the variants of a service may look up.
func lookupChanges(u *effect.Universe, subject *effect.Party, before, after *policy.Set) (out []api.PermissionChange) {
	const what, everyName = "DNS lookups", "every outside name"
	listed := map[string]bool{}
	for _, variant := range variantsOf(u, subject) {
		add := func(gains bool, peer string, except map[string]string) {
			row := rowOf(u, timedChange{Change: effect.Change{Subject: variant, Peer: variant, Direction: policy.Egress}})
			row.Peer, row.Except = peer, slices.Sorted(maps.Keys(except))
			if gains {
				row.Gains = what
			} else {
				row.Loses = what
			}
			if key := fmt.Sprint(row); !listed[key] {
				listed[key] = true
				out = append(out, row)
			}
		}
		compare := func(gains bool, from, to policy.LookupRules) {
			if from.Restricted() && !to.Restricted() {
				add(gains, everyName, from.Names)
			} else if from.Restricted() {
				for _, name := range slices.Sorted(maps.Keys(to.Names)) {
					if from.Names[name] == "" {
						add(gains, name, nil)
					}
				}
			}
		}
		was, is := before.Lookups(variant.Workload), after.Lookups(variant.Workload)
		compare(true, was, is)
		compare(false, is, was)
	}
	return out
}
