package reach

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var families = [2]string{"IPv4", "IPv6"}

// link is the traffic from one class to another.
type link struct {
	client, server string
	pairs          int                                // the number of workload pairs that the link represents
	from, to       [2]netip.Addr                      // by family
	allows         func(set, family int) portset.Set  // the protocols and ports that oldSet or newSet allows
	example        func(family int) policy.Connection // without protocol and port
}

func (l link) hasFamily(f int) bool { return l.from[f].IsValid() && l.to[f].IsValid() }

// compare records the differences between the traffic that the two sets allow, for each address family that both ends
// have.
func (d *differ) compare(l link) {
	var opened, closed [2]portset.Set
	for f := range families {
		if !l.hasFamily(f) {
			continue
		}
		before := l.allows(oldSet, f)
		after := l.allows(newSet, f)
		opened[f] = after.Without(before)
		closed[f] = before.Without(after)
	}
	d.record(l, closed, false)
	d.record(l, opened, true)
}

// record adds the traffic that is newly allowed or newly denied: as one change if it is the same in both families, and
// otherwise as one for each.
func (d *differ) record(l link, byFamily [2]portset.Set, allowed bool) {
	if len(byFamily[0])+len(byFamily[1]) == 0 {
		return
	}
	key := rowKey{client: l.client, server: l.server, allowed: allowed}
	dualStack := l.hasFamily(0) && l.hasFamily(1)
	if dualStack && sameInBothFamilies(byFamily) {
		key.traffic = portset.Union(slices.Concat(byFamily[0], byFamily[1])).String()
		d.add(key, l, byFamily[0], 0)
		return
	}
	for f, r := range byFamily {
		if len(r) == 0 {
			continue
		}
		key.traffic = r.String()
		if dualStack {
			key.family = families[f]
		}
		d.add(key, l, r, f)
	}
}

// sameInBothFamilies reports whether both families have the same region, apart from ICMP.
func sameInBothFamilies(r [2]portset.Set) bool {
	return r[0].Without(portset.ICMP4).Equal(r[1].Without(portset.ICMP6)) && len(r[0].And(portset.ICMP4)) == len(r[1].And(portset.ICMP6))
}

// add counts a link's pairs under a change. A new change takes its example from the region r of family f.
func (d *differ) add(key rowKey, l link, r portset.Set, f int) {
	if row := d.rows[key]; row != nil {
		row.Pairs += l.pairs
		return
	}
	if len(d.rows) >= maxChanges {
		d.cut = true
		return
	}
	q := l.example(f)
	q.Protocol, q.Port = r.Sample()
	c := &Change{
		Client:  key.client,
		Server:  key.server,
		Allowed: key.allowed,
		What:    key.traffic,
		Family:  key.family,
		Pairs:   l.pairs,
		Example: q,
	}
	c.Side, c.Rule, c.Reason = d.reason(q, key.allowed)
	if !key.allowed && d.asResolver(q) {
		c.Reason += "; as a resolver, through its Service, it stays allowed"
	}
	d.rows[key] = c
}

// reason returns the second set's reason at the side whose verdict changed.
func (d *differ) reason(q policy.Connection, allowed bool) (side policy.Direction, rule, reason string) {
	old := q
	for _, p := range []*identity.Peer{&old.Client, &old.Server} {
		if p.Workload != nil {
			p.Workload = d.before.Workload(p.Workload.ID)
		}
	}
	oldDecision := d.judge(d.sets[oldSet], old)
	newDecision := d.judge(d.sets[newSet], q)
	for _, side := range []policy.Direction{policy.Egress, policy.Ingress} {
		before := oldDecision.Side(side)
		after := newDecision.Side(side)
		if before.Verdict != after.Verdict && (after.Verdict == policy.Allow) == allowed {
			return side, after.Rule, after.Reason
		}
	}
	return policy.Egress, "", ""
}

// asResolver reports whether the second set allows queries that reach the server through a resolver's address.
func (d *differ) asResolver(q policy.Connection) (passes bool) {
	d.view.Fronts(identity.Single(q.Server.Addr), func(k identity.VIPKey) {
		if passes || k.Protocol != q.Protocol || !slices.Contains(d.view.Resolvers, k.Addr) {
			return
		}
		isServer := func(b identity.Backend) bool { return b.Workload == q.Server.Workload && b.Port == q.Port }
		if slices.ContainsFunc(d.view.Backends(k), isServer) {
			to := q
			to.Server = d.view.Peer(k.Addr)
			to.Port = k.Port
			passes = d.judge(d.sets[newSet], to).Verdict == policy.Allow
		}
	})
	return passes
}

// names compares the DNS names that a class may reach.
func (d *differ) names(c *class) {
	if !c.egressChanged {
		return
	}
	egress := c.sides[newSet].Egress
	before := namesOf(c.sides[oldSet].Egress)
	after := namesOf(egress)
	for name := range before {
		d.name(c, name, before[name].Without(after[name]), false, egress)
	}
	for name := range after {
		d.name(c, name, after[name].Without(before[name]), true, egress)
	}
}

func namesOf(s policy.Side) map[string]portset.Set {
	out := map[string]portset.Set{}
	for _, n := range s.Names {
		e := policy.Entry{Protocol: n.Protocol, Port: n.Port, EndPort: n.EndPort}
		out[n.Name] = append(out[n.Name], spanOf(e))
	}
	for name, spans := range out {
		out[name] = portset.Union(spans)
	}
	return out
}

// name records the traffic to a DNS name that is newly allowed or newly denied.
func (d *differ) name(c *class, name string, r portset.Set, allowed bool, side policy.Side) {
	if len(r) == 0 {
		return
	}
	server := "name " + name
	key := rowKey{client: c.name, server: server, traffic: r.String(), allowed: allowed}
	row := d.rows[key]
	if row == nil {
		row = &Change{
			Client:  c.name,
			Server:  server,
			Allowed: allowed,
			What:    key.traffic,
			Side:    policy.Egress,
			Reason:  "no rule names it any more",
		}
		for _, n := range side.Names {
			if allowed && n.Name == name {
				row.Rule = n.Rule
				row.Reason = fmt.Sprintf("%s allows %s", n.Rule, name)
			}
		}
		d.rows[key] = row
	}
	row.Pairs += len(c.members)
	// A total of zero makes differ.result use the number of workloads of the client's service instead.
	d.totals[[2]string{c.name, server}] = 0
}

func (d *differ) result() Difference {
	out := Difference{Classes: len(d.workloads), Cut: d.cut}
	members := map[string]int{}
	for _, c := range d.workloads {
		members[c.name] += len(c.members)
	}
	for _, row := range d.rows {
		row.Of = d.totals[[2]string{row.Client, row.Server}]
		if row.Of == 0 {
			row.Of = members[row.Client]
		}
		out.Changes = append(out.Changes, *row)
	}
	slices.SortFunc(out.Changes, func(a, b Change) int {
		return cmp.Or(
			strings.Compare(a.Client, b.Client),
			strings.Compare(a.Server, b.Server),
			ordered.CompareBool(a.Allowed, b.Allowed),
			strings.Compare(a.What, b.What),
			strings.Compare(a.Family, b.Family),
		)
	})
	return out
}
