package ruleset

import (
	"slices"
	"sync"

	"github.com/google/nftables/expr"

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
	rs := CompileGrouped(spec)
	rs.census = peers
	return rs
}

// CompileGrouped is like Compile, but keeps the peer groups of spec regardless of their sizes.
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
		if spec.queuesDNS() {
			t.Sets = append(t.Sets, s.resolverSet(spec))
		}
	}
	t.Sets = append(t.Sets, watchdogSets()...)
	t.Chains = slices.Concat(namespaceChains(spec), spec.boundaryChains())
	keepUsedSets(t)
	t.Sort()
	return t
}

// shape is the subset of a spec that determines its chains. Many workloads have the same shape, so chains are built
// once per shape and never modified.
type shape struct {
	mode              policy.Mode
	egress, ingress   sideShape
	guarded, atGuard  bool
	machine           bool
	atBoundary        bool
	tracksAccepted    bool
	blocksRevoked     bool
	names             bool
	queuesDNS, closed bool // DNS responses are queued; queued responses are dropped if there is no reader
	embedded          bool
	noQueue           bool
	watchdog          bool
	ipv6Later         bool
	groups            string // the concatenated names of the peer groups
}

// sideShape has the properties of a side that chains depend on.
type sideShape struct {
	isolates        bool
	denies, denies6 denies
	rejects         bool
	blocks, blocks6 bool // the interval set for IPv4, or for IPv6, has elements
}

func (spec Spec) sideShape(d policy.Direction) sideShape {
	out := sideShape{
		isolates: Isolates(spec, d),
		denies:   spec.denies(d, ipv4),
		denies6:  spec.denies(d, ipv6),
		rejects:  Rejects(spec, d),
	}
	if d == policy.Ingress && out.isolates {
		out.blocks = Families[0].hasBlocks(spec.side(d).Entries)
		out.blocks6 = Families[1].hasBlocks(spec.side(d).Entries)
	}
	return out
}

func (spec Spec) shape() shape {
	groups := ""
	for _, g := range spec.groups {
		groups += g.Name
	}
	return shape{
		groups:         groups,
		mode:           spec.Mode,
		egress:         spec.sideShape(policy.Egress),
		ingress:        spec.sideShape(policy.Ingress),
		guarded:        IsGuarded(spec),
		atBoundary:     spec.atBoundary(),
		machine:        spec.machine,
		tracksAccepted: spec.tracksAccepted(),
		blocksRevoked:  spec.blocksRevoked(),
		embedded:       spec.readsEmbedded(),
		names:          AllowsNames(spec),
		queuesDNS:      spec.queuesDNS(),
		closed:         spec.AnswersClosed,
		noQueue:        spec.NoQueue,
		watchdog:       spec.AnswersWatchdog,
		ipv6Later:      spec.IPv6Later,
	}
}

// maxShapes is the maximum number of shapes whose chains are cached. Chains for other shapes are rebuilt each time.
const maxShapes = 512

var chainCache = struct {
	sync.Mutex
	byShape map[shape][]*nft.Chain
}{byShape: map[shape][]*nft.Chain{}}

// chains returns the cached chains of the shape, or else the sorted result of build.
func (s shape) chains(build func() []*nft.Chain) []*nft.Chain {
	chainCache.Lock()
	defer chainCache.Unlock()
	if c, ok := chainCache.byShape[s]; ok {
		return c
	}
	c := nft.SortChains(build())
	if len(chainCache.byShape) < maxShapes {
		chainCache.byShape[s] = c
	}
	return c
}

// namespaceChains returns the chains of the inet table.
func namespaceChains(spec Spec) []*nft.Chain {
	return spec.shape().chains(func() []*nft.Chain { return buildNamespaceChains(spec) })
}

func buildNamespaceChains(spec Spec) []*nft.Chain {
	var out []*nft.Chain
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		out = append(out, baseChain(spec, d))
		for _, s := range spec.ruleFamilies() {
			w := chainBuilder{Family: s, spec: spec, dir: d}
			out = append(out, w.chains()...)
		}
		if Rejects(spec, d) {
			out = append(out, RejectChain(spec, d))
		}
	}
	if spec.queuesDNS() {
		out = append(out, answersChain(spec), queueChain(spec))
	}
	if spec.readsEmbedded() {
		out = append(out, embeddedChain(spec))
	}
	return out
}

// baseChain returns the chain in which the packets of a direction start. Its rules are ordered by frequency: first the
// segments of established TCP connections, then recently allowed UDP flows.
func baseChain(spec Spec, d policy.Direction) *nft.Chain {
	c := spec.entryChain(d)
	if d == policy.Ingress && !spec.atBoundary() {
		spec.jumpToEmbedded(c)
	}
	if d == policy.Ingress && spec.queuesDNS() {
		c.Add("", fromPort53(), JumpTo("answers"))
	}
	for _, s := range spec.ruleFamilies() {
		chainBuilder{Family: s, spec: spec, dir: d}.acceptedRules(c.Add)
	}
	if spec.newConnectionsOnly(d) {
		c.Add("evaluated at SYN", TCPLater(), Accept())
	}
	if spec.machine {
		arp := nft.Clause{Text: "meta protocol arp", Exprs: []expr.Any{load(expr.MetaKeyPROTOCOL), Equal(0x08, 0x06)}}
		c.Add("", arp, Accept())
	}
	for _, s := range spec.ruleFamilies() {
		chainBuilder{Family: s, spec: spec, dir: d}.dispatchRules(c.Add)
	}
	switch {
	case spec.Mode != policy.Enforce && (spec.machine || spec.IPv6Later):
		c.Add("not enforced", Accept())
	case spec.atBoundary():
		c.Add("", Drop())
	}
	return c
}

// dispatchRules add the rules of a base chain for one family. They accept cached UDP flows, loopback traffic and later
// fragments, and send all other packets to the family's first chain.
func (w chainBuilder) dispatchRules(add addFunc) {
	seesLoopback := !w.spec.machine && !w.spec.atBoundary()
	w.udpCacheRules(add)
	if seesLoopback && !w.V6 {
		add("", OnLoopback(w.out()), Accept())
	}
	if seesLoopback && w.out() {
		// When a service mesh redirects a packet to its proxy, the destination is already a loopback address here,
		// but the output interface is not lo yet.
		add("", w.loopback(), Accept())
	}
	incoming6 := !w.out() && w.V6 // IPv6 is reassembled after the input hook
	if incoming6 || !seesLoopback {
		if !w.out() && w.spec.queuesDNS() { // queue later fragments too: any of them may complete a DNS response
			add("", append(w.answerFragment(), JumpTo(queueChainName))...)
		}
		add("decided by the first fragment", w.laterFragment(), Accept())
	}
	add("", w.IsFamily(), GoTo(w.first()))
}

// newConnectionsOnly reports whether TCP segments other than SYN pass without evaluation. The namespace evaluates them
// only if it has no guard and they could belong to a connection that neither side allows.
func (spec Spec) newConnectionsOnly(d policy.Direction) bool {
	if IsGuarded(spec) || spec.Mode != policy.Enforce {
		return true
	}
	// Unfiltered egress allows every peer and port. With filtered egress, incoming connections must be recorded so that
	// their responses pass, even if ingress is open.
	return !Filters(spec, policy.Egress)
}

// recordsTCP reports whether the namespace must record incoming TCP connections, because it evaluates every segment of
// the responses.
func (spec Spec) recordsTCP() bool { return !spec.newConnectionsOnly(policy.Ingress) }

// keepUsedSets removes the sets that no rule uses. Creating a set takes the kernel as long as three rules.
func keepUsedSets(t *nft.Table) {
	used := map[string]bool{}
	for _, c := range t.Chains {
		for ; c != nil; c = c.Remembering {
			for _, r := range c.Rules {
				for _, name := range r.Sets {
					used[name] = true
				}
			}
		}
	}
	t.Sets = slices.DeleteFunc(t.Sets, func(s *nft.Set) bool { return !used[s.Name] })
}
