package impact

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lookupRows converts the changes in the lookups of a service's variants. The first versions are the permanent ones.
func lookupRows(u *effect.Universe, subject *effect.Party, versions [][2]*policy.Set) (out []api.PermissionChange) {
	listed := map[string]bool{}
	for i, sets := range versions {
		for _, variant := range variantsOf(u, subject) {
			for _, c := range u.LookupChanges(variant, sets[0], sets[1]) {
				key := fmt.Sprint(c.Gained, c.Name)
				if listed[key] {
					continue
				}
				listed[key] = true

				row := rowOf(u, timedChange{effect.Change{Subject: variant, Peer: variant, Direction: policy.Egress}, i > 0})
				row.Peer, row.Except, row.Display.Peer = c.Name, c.Except, ""
				if c.Name == policy.EveryName {
					row.Peer = "every outside name"
				}
				if c.Gained {
					row.Gains = "DNS lookups"
				} else {
					row.Loses = "DNS lookups"
				}
				out = append(out, row)
			}
		}
	}
	return out
}

// brokenLookups returns the observed lookups that a change would begin to stop, such as those of SRV records. It omits the
// names that a user has denied, and those that the client has called, because the verdict of a call includes its lookup.
func (c *comparison) brokenLookups() (out []api.Consequence) {
	if len(c.LookedUp) == 0 {
		return nil
	}
	covered := map[CalledName]bool{}
	for i := range c.Edges {
		e := &c.Edges[i]
		for _, name := range slices.Concat(e.NameList(), e.MergedNames()) {
			covered[CalledName{e.Client.Service, name}] = true
		}
	}

	after := c.before.With(c.After, c.Modes)
	for _, w := range slices.Concat(c.View.Workloads, c.View.Past(c.At)) {
		names := c.LookedUp[w.Service.String()]
		if len(names) == 0 || c.namespace != "" && w.Namespace != c.namespace {
			continue
		}
		now, next := c.before.LookupsOf(w), after.LookupsOf(w)
		if !next.Enforced() || next.Same(now) {
			continue
		}

		var stopped []string
		for _, name := range names {
			if key := (CalledName{w.Service, name}); !covered[key] && now.Verdict(name) != policy.Deny && next.Verdict(name) == policy.Deny {
				covered[key] = true
				stopped = append(stopped, name)
			}
		}
		for _, l := range apirow.DeniedLookups(w.Service, stopped, next.Active, true) {
			call := &api.Edge{Client: l.Client, Server: l.Name, Protocol: api.ProtocolLookup}
			out = append(out, api.Consequence{Kind: api.ConsequenceBreaksLookup, Call: call, Cause: l.Reason})
		}
	}
	return out
}

// lookupRisks describes the result of brokenLookups.
func (c *comparison) lookupRisks(broken []api.Consequence) (out []string) {
	words := directory.WordsOf(c.View)
	for _, x := range broken {
		out = append(out, fmt.Sprintf("%s has looked up %s, which would get NXDOMAIN", words.Name(x.Call.Client), quote.Text(x.Call.Server)))
	}
	return out
}

// CalledName is an outside name that a service has called.
type CalledName struct {
	Client identity.Service
	Name   string
}

// BlockedNames returns the names to which policy denies every recorded call of a client. Their lookups are no reason to
// list them: an attacker's name would keep the way out that the list is meant to close.
func BlockedNames(current *state.State, edges []flow.Edge) map[CalledName]bool {
	world := current.WithoutQuarantines().Permanent().World()
	blocked := map[CalledName]bool{}
	for i := range edges {
		e := &edges[i]
		if e.Server.Kind != identity.World {
			continue
		}
		seen := resolve.SeenEdge(current.View, e)
		for _, name := range slices.Concat(e.NameList(), e.MergedNames()) {
			if len(seen.Hosts) > 0 { // each of many merged hosts has its own verdict
				seen.Hosts = []string{name}
			}
			d, _, known := world.Strictest(&seen)
			key := CalledName{e.Client.Service, name}
			others, called := blocked[key]
			blocked[key] = (others || !called) && known && d.Verdict == policy.Deny && !e.Decision.Accepted
		}
	}
	return blocked
}
