package ruleset

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// QuerySuffix ends the name of the table that filters DNS queries in a namespace. In v0.6.0, each guard on the node had
	// such a table too. It is longer than the name of any interface.
	QuerySuffix = "-dns-query-filter"

	// PrefixQuery is the log prefix of denied queries, and QueryGroup their NFLOG group in a workload's namespace.
	PrefixQuery = "bh lookup"
	QueryGroup  = 4713
	// QuerySnapLen is the number of bytes that are logged of a denied query.
	QuerySnapLen = ipv6Header + beyondRest

	queryLogsPerSecond = 200

	afterPolicy     = 10   // the priority that follows the workload's other rules and their standby copy
	beforeConntrack = -310 // the priority that precedes the NAT rules of Docker's resolver
)

// QueryGroupOf returns the NFLOG group of an interface's denied queries in the node's namespace; compare [AnswerGroup].
func QueryGroupOf(ifc Interface) uint16 { return 1<<14 + uint16(ifc.HostIndex)&0x3fff }

// QueryFilter restricts the DNS queries of a workload. The zero value restricts none, and adds no table.
type QueryFilter struct {
	Allowed *QueryMatcher
	// Aliases has the targets of the CNAME and SRV records that the workload received for allowed names. It reads only the
	// queries that Allowed refuses, and is separate so that a new target does not reload a long list. It may be nil.
	Aliases   *QueryMatcher
	LogOnly   bool // other queries pass even in enforce mode
	Embedded  bool // the namespace may have Docker's resolver, whose queries no guard sees
	NoForward bool // the kernel cannot send a frame back from the node

	// WideOffsets means that the kernel can read any byte of a packet. Otherwise a query of more than 316 bytes is denied.
	WideOffsets bool

	idle *QueryFilter // a former filter whose table stays, and gets no queries; see [KeepQueryHooks]
}

// KeepQueryHooks returns the filter for a spec that follows the active filter. While names are enforced, DNS responses
// must wait in a queue, and the kernel drops those when a hook of the namespace is removed. A filter that ends meanwhile
// therefore keeps its table.
func KeepQueryHooks(active QueryFilter, spec Spec) QueryFilter {
	switch {
	case spec.Queries.Allowed != nil || spec.Mode != policy.Enforce || !AllowsNames(spec):
		return spec.Queries
	case active.Allowed == nil: // none, or idle already
		return active
	}
	former := active
	return QueryFilter{idle: &former}
}

// RefusesQueries reports whether the rules stop some DNS queries.
func RefusesQueries(spec Spec) bool {
	return spec.Queries.Allowed != nil && spec.Mode == policy.Enforce && !spec.Queries.LogOnly
}

// QueryTableOf returns an empty table that identifies the query filter beside a workload's own table, or beside a guard.
func QueryTableOf(t *nft.Table) *nft.Table {
	return &nft.Table{Place: t.Place, Family: t.Family, Name: t.Name + QuerySuffix}
}

// HostOfTable returns the interface that a table on the node belongs to.
func HostOfTable(name string) (host string, ours bool) {
	host, ours = strings.CutPrefix(name, nftnames.GuardPrefix)
	return strings.TrimSuffix(strings.TrimSuffix(host, QuerySuffix), MachineSuffix), ours
}

// queryTables returns the table that filters DNS queries in the namespace, if one is needed. That is so only for the
// queries that the node cannot see or cannot answer, so that most are read once. For the node, see [QueryEntries].
func (spec Spec) queryTables() []*nft.Table {
	isIdle := spec.Queries.idle != nil
	if isIdle {
		spec.Queries = *spec.Queries.idle
	}
	if spec.Queries.Allowed == nil || !FiltersQueriesInside(spec) {
		return nil
	}

	t := spec.insideQueryTable()
	for i, c := range t.Chains {
		if isIdle && c.Hook != nil {
			t.Chains[i] = &nft.Chain{Name: c.Name, Hook: c.Hook}
		}
	}
	return []*nft.Table{t}
}

// FiltersQueriesInside reports whether a query filter needs a table in the workload's namespace.
func FiltersQueriesInside(spec Spec) bool { return spec.Queries.Embedded || !spec.nodeAnswersAll() }

// nodeAnswers reports whether the node can send a response back into a guarded interface.
func (spec Spec) nodeAnswers(ifc Interface) bool {
	return ifc.Detour == NoDetour && !spec.Queries.NoForward
}

func (spec Spec) nodeAnswersAll() bool {
	return IsGuarded(spec) && !slices.ContainsFunc(spec.Interfaces, func(ifc Interface) bool { return !spec.nodeAnswers(ifc) })
}

func (spec Spec) insideQueryTable() *nft.Table {
	t := QueryTableOf(&nft.Table{Place: nft.InWorkload, Family: nft.FamilyINet, Name: nftnames.TableName})
	q := queryRules{spec: spec, families: Families, group: QueryGroup, responds: RefusesQueries(spec)}
	sendBack := []nft.Clause{Accept()}
	if spec.nodeAnswersAll() {
		q.families = Families[:1] // Docker's resolver has no IPv6 address
	} else {
		c := &nft.Chain{Name: QueryEntryChain, Hook: &nft.Hook{Number: nft.HookOutput, Priority: afterPolicy, Reroute: true}}
		c.Add("", OnLoopback(true), Accept())
		q.selectQueries(t, c)
		t.Chains = append(t.Chains, c)
	}
	if spec.Queries.Embedded {
		// The rule has no port, because the resolver can also be reached at the one that NAT leads to.
		c := &nft.Chain{Name: "embedded", Hook: &nft.Hook{Number: nft.HookOutput, Priority: beforeConntrack, Reroute: true}}
		s := Families[0]
		c.Add("", s.Key(s.DstAddr()).Is(EmbeddedResolver.String(), EmbeddedResolver.AsSlice()), GoTo(queryChain))
		t.Chains = append(t.Chains, c)
		// If the response were tracked, the socket's next query would count as its reply and miss the NAT rule.
		sendBack = []nft.Clause{NoTrack(), Accept()}
	}

	q.addChains(t)
	addNameChains(t, spec.Queries.Allowed.inside(), spec.Queries.WideOffsets)
	if aliases := spec.Queries.Aliases; aliases != nil {
		addAliasChains(t, aliases.inside())
	}
	if q.responds {
		addResponseChains(t, Families, sendBack)
	}
	t.Sort()
	return t
}
