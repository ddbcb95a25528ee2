package ruleset

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Families lists both address families for the rules of an inet table.
var Families = []Family{{V6: false}, {V6: true}}

// Values for the parameters that select an address family, which are named v6.
const (
	ipv4 = false
	ipv6 = true
)

// Compile returns a workload's ruleset: the table in its namespace, and a guard for each interface. Equal specs compile
// to equal rulesets.
func Compile(spec Spec) *Ruleset {
	peers := TakeCensus(spec.filteredSides())
	spec.groups = peers.Groups()
	spec.layout = spec.smallestLayout()
	rs := CompileGrouped(spec)
	rs.census = peers
	return rs
}

// CompileGrouped is like Compile, but keeps the peer groups and the layout of spec.
func CompileGrouped(spec Spec) *Ruleset {
	spec.Interfaces = slices.Clone(spec.Interfaces)
	// The namespace and the guards share these immutable sets.
	sides := spec.filteredSides()
	sets := GroupSides(sides, spec.groups).sets()
	for _, s := range Families {
		sets = append(sets, s.policySets(spec, sides)...)
	}
	rs := &Ruleset{spec: spec, sides: sides, Tables: []*nft.Table{namespaceTable(spec, sets)}}
	for _, ifc := range spec.Interfaces {
		if !HasGuard(ifc) {
			continue
		}
		g := guard{spec: spec, ifc: ifc}
		rs.Tables = append(rs.Tables, g.withBridgeNAT(guardTable(spec, ifc, sets))...)
		rs.Tables = append(rs.Tables, g.linkLocalTables()...)
		if ifc.Machine && ifc.Host != "" {
			rs.Tables = append(rs.Tables, g.machineWithBridgeNAT(machineTable(spec, ifc, sets)))
		}
	}
	rs.Tables = append(rs.Tables, spec.queryTables()...)
	return rs
}

// IsGuarded reports whether every interface has a guard on the node. The namespace then needs to evaluate only new
// connections.
func IsGuarded(spec Spec) bool {
	if spec.machine {
		return false // the daemon cannot close a virtual machine's connections
	}
	unguarded := func(ifc Interface) bool { return !GuardedOnNode(ifc) }
	return len(spec.Interfaces) > 0 && !slices.ContainsFunc(spec.Interfaces, unguarded)
}

// Filters reports whether policy is evaluated for a direction. That is so in alert and enforce mode if the side is
// isolated or has denials.
func Filters(spec Spec, d policy.Direction) bool {
	return spec.Mode != policy.Learn && spec.side(d).Judged()
}

// Isolates reports whether a direction is filtered and allows only its entries. A filtered direction that is not
// isolated allows everything except its denials.
func Isolates(spec Spec, d policy.Direction) bool { return Filters(spec, d) && spec.side(d).Isolated }

func (spec Spec) side(d policy.Direction) policy.Side {
	if d == policy.Egress {
		return spec.Sides.Egress
	}
	return spec.Sides.Ingress
}

// Side has the allowed and denied entries of one direction, from which its sets are generated.
type Side struct {
	Dir             policy.Direction
	Allowed, Denied *Entries
}

func (spec Spec) filteredSides() []Side {
	return []Side{SideOf(spec, policy.Egress), SideOf(spec, policy.Ingress)}
}

// SideOf returns the entries that the kernel needs for a direction: none if it is not filtered, and only denials if it
// is not isolated.
func SideOf(spec Spec, d policy.Direction) Side {
	out := Side{Dir: d, Allowed: &Entries{Dir: d}, Denied: &Entries{Dir: d}}
	side := spec.side(d)
	if Filters(spec, d) {
		out.Denied.List = side.Denied
	}
	if Isolates(spec, d) {
		out.Allowed.List = side.Entries
		out.Allowed.Except = side.Denied
	}
	return out
}

// namespaceTable returns the inet table in the workload's namespace.
func namespaceTable(spec Spec, sets []*nft.Set) *nft.Table {
	t := &nft.Table{
		Place:    nft.InWorkload,
		Family:   nft.FamilyINet,
		Name:     nftnames.TableName,
		Counters: []string{nftnames.CounterOverflow, nftnames.CounterStray},
	}
	t.Sets = slices.Clone(sets)
	for _, s := range Families {
		t.Sets = append(t.Sets, s.DynamicSets()...)
		t.Sets = append(t.Sets, s.ownSet(spec), s.acceptedSet())
		if spec.readsInside() {
			t.Sets = append(t.Sets, s.resolverSets(spec)...)
		}
	}
	t.Sets = append(t.Sets, watchdogSets()...)
	if len(spec.DeniedClients) > 0 {
		t.Sets = append(t.Sets, Families[0].deniedClientsSet(spec), Families[1].deniedClientsSet(spec), leaseSet())
	}
	t.Chains = slices.Concat(namespaceChains(spec), spec.prune(spec.boundaryChains()))
	keepUsedSets(t)
	t.Sets = append(t.Sets, spec.blockRecords()...)
	t.Sort()
	return t
}

// keepUsedSets removes the sets that no rule uses. Creating a set takes the kernel as long as three rules.
func keepUsedSets(t *nft.Table) {
	used := map[string]bool{}
	for _, chain := range t.Chains {
		for c := chain; c != nil; c = c.Remembering { // visit the chain, then its Remembering variant if it has one
			for _, r := range c.Rules {
				for _, name := range r.Sets {
					used[name] = true
				}
			}
		}
	}
	t.Sets = slices.DeleteFunc(t.Sets, func(s *nft.Set) bool { return !used[s.Name] })
}
