package ruleset

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/dnsmatch"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// On the node, the filters of all workloads are in one table, because a rule cannot jump to another table. It has the
// chains that read packets, the states of a [dnsmatch.Pool], and a few chains for each interface. Package queryfilter
// maintains it.

// SharedQueryPrefix begins the name of such a table. It is longer than the name of any guard. Releases that do not know
// the table take it for the guard of an interface that is gone, and delete it after they have written their own filters.
const SharedQueryPrefix = nftnames.GuardPrefix + "shared-dns-automaton-"

// hostSeparator precedes the interface in the names of its chains and sets. The name of an interface cannot contain it.
const hostSeparator = "/"

// The maps from an interface to the first states of its lists.
const (
	startsMap      = "starts"
	aliasStartsMap = aliasPrefix + startsMap
)

// QueryLayout has the properties that determine the shared chains. The workloads of a node differ at most in the family.
type QueryLayout struct {
	family      nft.Family
	responds    bool
	wideOffsets bool
}

// Table returns a shared table without interfaces, and with empty maps.
func (l QueryLayout) Table(name string) *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: l.family, Name: name, Sets: QueryMaps(&dnsmatch.Automaton{}, nil)}
	edges, defaults := transitionMaps(&dnsmatch.Automaton{})
	addNameChains(t, transitions{edges.Name, defaults.Name, startsMap}.reader("", ""), l.wideOffsets)
	addAliasChains(t, transitions{edges.Name, defaults.Name, aliasStartsMap}.reader(aliasPrefix, ""))
	if l.responds {
		addResponseChains(t, frameFamilies, ForwardBack())
	}
	return t
}

// QueryStart has the first states of an interface's lists. Aliases is zero if it has none.
type QueryStart struct {
	Index            int
	Allowed, Aliases dnsmatch.State
}

// QueryMaps returns the maps of a shared table with the elements for some states and interfaces, which are not sorted.
func QueryMaps(states *dnsmatch.Automaton, starts []QueryStart) []*nft.Set {
	edges, defaults := transitionMaps(states)
	return append(StartMaps(starts...), edges, defaults)
}

// StartMaps returns those of [QueryMaps] that select the lists of interfaces.
func StartMaps(starts ...QueryStart) []*nft.Set {
	allowed := &nft.Set{Name: startsMap, Key: nft.Key{nft.IfIndex}, Value: nft.ClassID}
	aliases := &nft.Set{Name: aliasStartsMap, Key: nft.Key{nft.IfIndex}, Value: nft.ClassID}
	for _, s := range starts {
		index := string(binary.NativeEndian.AppendUint32(nil, uint32(s.Index)))
		allowed.Members = append(allowed.Members, nft.Element{Key: index, End: string(stateBytes(s.Allowed))})
		if s.Aliases != 0 {
			aliases.Members = append(aliases.Members, nft.Element{Key: index, End: string(stateBytes(s.Aliases))})
		}
	}
	return []*nft.Set{allowed, aliases}
}

// hasList matches the packets of an interface that has a first state. Older kernels cannot test a map without using
// the value.
func hasList() nft.Clause {
	find := &expr.Lookup{SourceRegister: 1, DestRegister: 1, IsDestRegSet: true, SetName: startsMap}
	return nft.Clause{
		Text:  "iif map @" + startsMap + " != none",
		Exprs: []expr.Any{interfaceField.Load(1), find, Unequal(stateBytes(0)...)},
	}
}

// QueryEntry is the filter of one interface in a shared table. It sees raw sockets too.
type QueryEntry struct {
	Layout           QueryLayout
	Host             string
	Index            int           // of Host; zero if the spec does not have it
	Allowed, Aliases *QueryMatcher // as in [QueryFilter]
	Parts            *nft.Table    // the interface's own chains and sets; see [HostOfPart]
}

// QueryEntries returns an entry for each guard on the node, if the spec restricts queries.
func QueryEntries(spec Spec) (entries []QueryEntry) {
	for _, ifc := range spec.Interfaces {
		if spec.Queries.Allowed != nil && GuardedOnNode(ifc) {
			entries = append(entries, spec.queryEntry(ifc))
		}
	}
	return entries
}

func (spec Spec) queryEntry(ifc Interface) QueryEntry {
	layout := QueryLayout{family: GuardFamily(ifc), responds: spec.nodeAnswers(ifc), wideOffsets: spec.Queries.WideOffsets}
	q := queryRules{
		spec:     spec,
		families: frameFamilies,
		group:    QueryGroupOf(ifc),
		responds: layout.responds && RefusesQueries(spec),
		host:     ifc.Host,
	}

	t := &nft.Table{Place: nft.AtNode, Family: layout.family, Name: SharedQueryPrefix + "*"}
	sent := &nft.Chain{Name: q.own(QueryEntryChain), Hook: &nft.Hook{Device: ifc.Host, Number: nft.HookIngress, Priority: afterPolicy}}
	q.selectQueries(t, sent)
	t.Chains = ifc.moveHook([]*nft.Chain{sent})
	if from := t.Chain(FromChain); from != nil {
		from.Name = q.own(FromChain)
	}
	q.addChains(t)
	t.Sort()

	return QueryEntry{
		Layout:  layout,
		Host:    ifc.Host,
		Index:   ifc.HostIndex,
		Allowed: spec.Queries.Allowed,
		Aliases: spec.Queries.Aliases,
		Parts:   t,
	}
}

// SameQueryEntries reports whether two specs have the same entries, without building them.
func SameQueryEntries(a, b Spec) bool {
	if a.Queries.Allowed == nil && b.Queries.Allowed == nil {
		return true
	}
	return a.Queries == b.Queries &&
		a.Mode == b.Mode &&
		slices.Equal(a.ResolverBackends, b.ResolverBackends) &&
		slices.EqualFunc(a.Interfaces, b.Interfaces, Interface.Equal)
}

// HostOfPart returns the interface that a chain or set of a shared table belongs to. ok is false for a shared one.
func HostOfPart(name string) (host string, ok bool) {
	_, host, ok = strings.Cut(name, hostSeparator)
	return host, ok
}

// IsSharedQueryTable reports whether a name on the node is that of a shared table.
func IsSharedQueryTable(name string) bool { return strings.HasPrefix(name, SharedQueryPrefix) }
