package firewall

import (
	"slices"
	"sync"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// families are both address families, in an inet table.
var families = []ruleFamily{{v6: false}, {v6: true}}

// Compile makes a workload's ruleset: the table in its namespace, and a guard for each interface.
// It is pure, and equal specs give equal rulesets.
func Compile(spec Spec) *Ruleset {
	peers := takeCensus(spec.judgedSides())
	spec.groups = peers.groups()
	rs := compileGrouped(spec)
	rs.census = peers
	return rs
}

// compileGrouped is Compile with the groups of spec, whatever their sizes are.
func compileGrouped(spec Spec) *Ruleset {
	spec.Interfaces = slices.Clone(spec.Interfaces)
	// Both places hold the same sets, which nobody writes to.
	sides := spec.judgedSides()
	sets := groupSides(sides, spec.groups).sets()
	for _, s := range families {
		sets = append(sets, s.judged(spec, sides)...)
	}
	rs := &Ruleset{spec: spec, sides: sides, Tables: []*Table{namespaceTable(spec, sets)}}
	for _, ifc := range spec.Interfaces {
		g := guard{spec: spec, ifc: ifc}
		rs.Tables = append(rs.Tables, g.withBridgeNAT(guardTable(spec, ifc, sets))...)
		rs.Tables = append(rs.Tables, g.linkLocalTables()...)
		if ifc.Machine && ifc.Host != "" {
			rs.Tables = append(rs.Tables, g.machineWithBridgeNAT(machineTable(spec, ifc, sets)))
		}
	}
	return rs
}

// guarded says that every interface has a guard out of the workload's reach, so that the namespace
// need only judge new connections.
func (spec Spec) guarded() bool {
	if spec.machine {
		return false // its connections cannot be cut
	}
	for _, ifc := range spec.Interfaces {
		if ifc.Host == "" {
			return false
		}
	}
	return len(spec.Interfaces) > 0
}

// judges says whether packets of a direction are held against what the side says: in alert and enforce
// mode, where a policy isolates the side or denies something.
func (spec Spec) judges(d policy.Direction) bool {
	return spec.Mode != policy.Learn && spec.side(d).Judged()
}

// isolates says whether a direction is judged and allows only what entries list. One that is judged and
// lists nothing is open but for what it denies.
func (spec Spec) isolates(d policy.Direction) bool { return spec.judges(d) && spec.side(d).Isolated }

func (spec Spec) side(d policy.Direction) policy.Side {
	if d == policy.Egress {
		return spec.Sides.Egress
	}
	return spec.Sides.Ingress
}

// judgedSide is what the sets of a direction are made from.
type judgedSide struct {
	dir             policy.Direction
	allowed, denied *written
}

func (spec Spec) judgedSides() []judgedSide {
	return []judgedSide{spec.written(policy.Egress), spec.written(policy.Ingress)}
}

// written is what the kernel must hold of a direction: nothing where it is not judged, no entries where
// it is open.
func (spec Spec) written(d policy.Direction) judgedSide {
	out, side := judgedSide{d, &written{dir: d}, &written{dir: d}}, spec.side(d)
	if spec.judges(d) {
		out.denied.list = side.Denied
	}
	if spec.isolates(d) {
		out.allowed.list, out.allowed.but = side.Entries, side.Denied
	}
	return out
}

// namespaceTable is the inet table in the workload's namespace.
func namespaceTable(spec Spec, sets []*Set) *Table {
	t := &Table{Place: InWorkload, Family: FamilyINet, Name: TableName, Counters: []string{CounterOverflow, CounterStray}}
	t.Sets = slices.Clone(sets)
	for _, s := range families {
		t.Sets = append(t.Sets, s.remembered()...)
		t.Sets = append(t.Sets, s.ownSet(spec), s.acceptedSet())
		if spec.reads() {
			t.Sets = append(t.Sets, s.resolverSet(spec))
		}
	}
	t.Sets = append(t.Sets, watchdogSets()...)
	t.Chains = slices.Concat(namespaceChains(spec), spec.boundaryChains())
	keepUsedSets(t)
	t.Sort()
	return t
}

// shape is all of a spec that chains depend on. There are few shapes and many workloads, so chains
// are made once; nobody writes to them.
type shape struct {
	mode             policy.Mode
	egress, ingress  sideShape
	guarded, atGuard bool
	machine          bool
	atBoundary       bool
	tracksAccepted   bool
	names            bool
	reads, closed    bool // DNS answers
	watchdog         bool
	ipv6Later        bool
	groups           string // their names
}

// sideShape is what of a side chains depend on.
type sideShape struct {
	isolates        bool
	denies, denies6 denies
	rejects         bool
	blocks, blocks6 bool // the interval set holds something
}

func (spec Spec) shape() shape {
	side := func(d policy.Direction) sideShape {
		out := sideShape{isolates: spec.isolates(d), denies: spec.denies(d, false), denies6: spec.denies(d, true), rejects: spec.rejects(d)}
		if d == policy.Ingress && out.isolates {
			out.blocks, out.blocks6 = families[0].hasBlocks(spec.side(d).Entries), families[1].hasBlocks(spec.side(d).Entries)
		}
		return out
	}
	groups := ""
	for _, g := range spec.groups {
		groups += g.name
	}
	return shape{groups: groups, mode: spec.Mode, egress: side(policy.Egress), ingress: side(policy.Ingress), guarded: spec.guarded(),
		atBoundary: spec.atBoundary(), machine: spec.machine, tracksAccepted: spec.tracksAccepted(),
		names: spec.names(), reads: spec.reads(), closed: spec.AnswersClosed, watchdog: spec.AnswersWatchdog, ipv6Later: spec.IPv6Later}
}

// shapes bounds how many shapes are remembered; the chains of others are made each time.
const shapes = 512

var chains struct {
	sync.Mutex
	of map[shape][]*Chain
}

func (s shape) chains(build func() []*Chain) []*Chain {
	chains.Lock()
	defer chains.Unlock()
	if c, ok := chains.of[s]; ok {
		return c
	}
	c := nft.SortChains(build())
	if chains.of == nil {
		chains.of = map[shape][]*Chain{}
	}
	if len(chains.of) < shapes {
		chains.of[s] = c
	}
	return c
}

// namespaceChains are the chains of the inet table.
func namespaceChains(spec Spec) []*Chain {
	return spec.shape().chains(func() []*Chain { return buildNamespaceChains(spec) })
}

func buildNamespaceChains(spec Spec) []*Chain {
	var out []*Chain
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		out = append(out, baseChain(spec, d))
		for _, s := range spec.ruleFamilies() {
			w := chainBuilder{ruleFamily: s, spec: spec, dir: d}
			out = append(out, w.chains()...)
		}
		if spec.rejects(d) {
			out = append(out, rejectChain(spec, d))
		}
	}
	if spec.reads() {
		out = append(out, answersChain(spec), queueChain(spec))
	}
	return out
}

// baseChain is where packets of a direction enter. Most of all packets are segments of TCP
// connections that were judged when they were opened, so that question comes first, and then whether a
// datagram was judged a moment ago.
func baseChain(spec Spec, d policy.Direction) *Chain {
	c := spec.entryChain(d)
	if d == policy.Ingress && spec.reads() {
		c.Add("", fromPort53(), jumpTo("answers"))
	}
	for _, s := range spec.ruleFamilies() {
		chainBuilder{ruleFamily: s, spec: spec, dir: d}.acceptedRules(c.Add)
	}
	local := !spec.machine && !spec.atBoundary() // the chain sees loopback traffic
	if spec.newConnectionsOnly(d) {
		c.Rules = append(c.Rules, nft.NewRule("judged when opened", tcpLater(), accept()))
	}
	if spec.machine {
		c.Add("", nft.Clause{Text: "meta protocol arp", Exprs: []expr.Any{load(expr.MetaKeyPROTOCOL), equal(0x08, 0x06)}}, accept())
	}
	for _, s := range spec.ruleFamilies() {
		w := chainBuilder{ruleFamily: s, spec: spec, dir: d}
		w.udpCacheRules(func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) })
		if !s.v6 && local {
			c.Rules = append(c.Rules, nft.NewRule("", onLoopback(d == policy.Egress), accept()))
		}
		if d == policy.Egress && local {
			// A mesh redirects to its proxy: the address is loopback's already, the interface not yet.
			c.Rules = append(c.Rules, nft.NewRule("", s.loopback(), accept()))
		}
		if d == policy.Ingress && s.v6 || !local {
			c.Add("nobody can use it without the first", s.laterFragment(), accept())
		}
		c.Rules = append(c.Rules, nft.NewRule("", s.isFamily(), goTo(w.first())))
	}
	switch {
	case spec.Mode != policy.Enforce && (spec.machine || spec.IPv6Later):
		c.Add("not enforced", accept())
	case spec.atBoundary():
		c.Add("", drop())
	}
	return c
}

// newConnectionsOnly says whether segments of TCP connections pass without a question in a direction. Only
// where there is no guard does the namespace look at them, and only where they could belong to a
// connection that no side allows.
func (spec Spec) newConnectionsOnly(d policy.Direction) bool {
	if spec.guarded() || spec.Mode != policy.Enforce {
		return true
	}
	// With an open egress that denies nothing every pair is allowed. What comes in for another egress is
	// remembered, so that it can be answered, even where ingress is open.
	return !spec.judges(policy.Egress)
}

// recordsTCP says that the namespace must remember which TCP connections came in, because it judges
// every segment of the answers.
func (spec Spec) recordsTCP() bool { return !spec.newConnectionsOnly(policy.Ingress) }

// keepUsedSets leaves out the sets that no rule asks or fills: the kernel takes as long for one as for three rules.
func keepUsedSets(t *Table) {
	asked := map[string]bool{}
	for _, c := range t.Chains {
		for ; c != nil; c = c.Remembering {
			for _, r := range c.Rules {
				for _, name := range r.Sets {
					asked[name] = true
				}
			}
		}
	}
	t.Sets = slices.DeleteFunc(t.Sets, func(s *Set) bool { return !asked[s.Name] })
}
