package ruleset

import (
	"slices"
	"sync"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Families are both address families, in an inet table.
var Families = []Family{{V6: false}, {V6: true}}

// Compile makes a workload's ruleset: the table in its namespace, and a guard for each interface.
// It is pure, and equal specs give equal rulesets.
func Compile(spec Spec) *Ruleset {
	peers := TakeCensus(spec.judgedSides())
	spec.groups = peers.Groups()
	rs := CompileGrouped(spec)
	rs.census = peers
	return rs
}

// CompileGrouped is Compile with the groups of spec, whatever their sizes are.
func CompileGrouped(spec Spec) *Ruleset {
	spec.Interfaces = slices.Clone(spec.Interfaces)
	// Both places hold the same sets, which nobody writes to.
	sides := spec.judgedSides()
	sets := GroupSides(sides, spec.groups).sets()
	for _, s := range Families {
		sets = append(sets, s.judged(spec, sides)...)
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

// IsGuarded says that every interface has a guard out of the workload's reach, so that the namespace
// need only judge new connections.
func IsGuarded(spec Spec) bool {
	if spec.machine {
		return false // its connections cannot be cut
	}
	for _, ifc := range spec.Interfaces {
		if !GuardedOnNode(ifc) {
			return false
		}
	}
	return len(spec.Interfaces) > 0
}

// Filters says whether packets of a direction are held against what the side says: in alert and enforce
// mode, where a policy isolates the side or denies something.
func Filters(spec Spec, d policy.Direction) bool {
	return spec.Mode != policy.Learn && spec.side(d).Judged()
}

// Isolates says whether a direction is judged and allows only what entries list. One that is judged and
// lists nothing is open but for what it denies.
func Isolates(spec Spec, d policy.Direction) bool { return Filters(spec, d) && spec.side(d).Isolated }

func (spec Spec) side(d policy.Direction) policy.Side {
	if d == policy.Egress {
		return spec.Sides.Egress
	}
	return spec.Sides.Ingress
}

// Side is what the sets of a direction are made from.
type Side struct {
	Dir             policy.Direction
	Allowed, Denied *Entries
}

func (spec Spec) judgedSides() []Side {
	return []Side{SideOf(spec, policy.Egress), SideOf(spec, policy.Ingress)}
}

// SideOf is what the kernel must hold of a direction: nothing where it is not judged, no entries where
// it is open.
func SideOf(spec Spec, d policy.Direction) Side {
	out, side := Side{d, &Entries{Dir: d}, &Entries{Dir: d}}, spec.side(d)
	if Filters(spec, d) {
		out.Denied.List = side.Denied
	}
	if Isolates(spec, d) {
		out.Allowed.List, out.Allowed.Except = side.Entries, side.Denied
	}
	return out
}

// namespaceTable is the inet table in the workload's namespace.
func namespaceTable(spec Spec, sets []*nft.Set) *nft.Table {
	t := &nft.Table{Place: nft.InWorkload, Family: nft.FamilyINet, Name: nftnames.TableName, Counters: []string{nftnames.CounterOverflow, nftnames.CounterStray}}
	t.Sets = slices.Clone(sets)
	for _, s := range Families {
		t.Sets = append(t.Sets, s.DynamicSets()...)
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
	noQueue          bool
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
		out := sideShape{isolates: Isolates(spec, d), denies: spec.denies(d, false), denies6: spec.denies(d, true), rejects: Rejects(spec, d)}
		if d == policy.Ingress && out.isolates {
			out.blocks, out.blocks6 = Families[0].hasBlocks(spec.side(d).Entries), Families[1].hasBlocks(spec.side(d).Entries)
		}
		return out
	}
	groups := ""
	for _, g := range spec.groups {
		groups += g.Name
	}
	return shape{groups: groups, mode: spec.Mode, egress: side(policy.Egress), ingress: side(policy.Ingress), guarded: IsGuarded(spec),
		atBoundary: spec.atBoundary(), machine: spec.machine, tracksAccepted: spec.tracksAccepted(),
		names: AllowsNames(spec), reads: spec.reads(), closed: spec.AnswersClosed, noQueue: spec.NoQueue, watchdog: spec.AnswersWatchdog, ipv6Later: spec.IPv6Later}
}

// shapes bounds how many shapes are remembered; the chains of others are made each time.
const shapes = 512

var chains struct {
	sync.Mutex
	of map[shape][]*nft.Chain
}

func (s shape) chains(build func() []*nft.Chain) []*nft.Chain {
	chains.Lock()
	defer chains.Unlock()
	if c, ok := chains.of[s]; ok {
		return c
	}
	c := nft.SortChains(build())
	if chains.of == nil {
		chains.of = map[shape][]*nft.Chain{}
	}
	if len(chains.of) < shapes {
		chains.of[s] = c
	}
	return c
}

// namespaceChains are the chains of the inet table.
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
	if spec.reads() {
		out = append(out, answersChain(spec), queueChain(spec))
	}
	return out
}

// baseChain is where packets of a direction enter. Most of all packets are segments of TCP
// connections that were judged when they were opened, so that question comes first, and then whether a
// datagram was judged a moment ago.
func baseChain(spec Spec, d policy.Direction) *nft.Chain {
	c := spec.entryChain(d)
	if d == policy.Ingress && spec.reads() {
		c.Add("", fromPort53(), JumpTo("answers"))
	}
	for _, s := range spec.ruleFamilies() {
		chainBuilder{Family: s, spec: spec, dir: d}.acceptedRules(c.Add)
	}
	local := !spec.machine && !spec.atBoundary() // the chain sees loopback traffic
	if spec.newConnectionsOnly(d) {
		c.Rules = append(c.Rules, nft.NewRule("judged when opened", tcpLater(), Accept()))
	}
	if spec.machine {
		c.Add("", nft.Clause{Text: "meta protocol arp", Exprs: []expr.Any{load(expr.MetaKeyPROTOCOL), Equal(0x08, 0x06)}}, Accept())
	}
	for _, s := range spec.ruleFamilies() {
		w := chainBuilder{Family: s, spec: spec, dir: d}
		w.udpCacheRules(func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) })
		if !s.V6 && local {
			c.Rules = append(c.Rules, nft.NewRule("", OnLoopback(d == policy.Egress), Accept()))
		}
		if d == policy.Egress && local {
			// A mesh redirects to its proxy: the address is loopback's already, the interface not yet.
			c.Rules = append(c.Rules, nft.NewRule("", s.loopback(), Accept()))
		}
		if d == policy.Ingress && s.V6 || !local {
			if d == policy.Ingress && spec.reads() { // the fragment that arrives last completes the response
				c.Add("", append(s.answerFragment(), JumpTo(queueChainName))...)
			}
			c.Add("nobody can use it without the first", s.laterFragment(), Accept())
		}
		c.Rules = append(c.Rules, nft.NewRule("", s.IsFamily(), GoTo(w.first())))
	}
	switch {
	case spec.Mode != policy.Enforce && (spec.machine || spec.IPv6Later):
		c.Add("not enforced", Accept())
	case spec.atBoundary():
		c.Add("", Drop())
	}
	return c
}

// newConnectionsOnly says whether segments of TCP connections pass without a question in a direction. Only
// where there is no guard does the namespace look at them, and only where they could belong to a
// connection that no side allows.
func (spec Spec) newConnectionsOnly(d policy.Direction) bool {
	if IsGuarded(spec) || spec.Mode != policy.Enforce {
		return true
	}
	// With an open egress that denies nothing every pair is allowed. What comes in for another egress is
	// remembered, so that it can be answered, even where ingress is open.
	return !Filters(spec, policy.Egress)
}

// recordsTCP says that the namespace must remember which TCP connections came in, because it judges
// every segment of the answers.
func (spec Spec) recordsTCP() bool { return !spec.newConnectionsOnly(policy.Ingress) }

// keepUsedSets leaves out the sets that no rule asks or fills: the kernel takes as long for one as for three rules.
func keepUsedSets(t *nft.Table) {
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
	t.Sets = slices.DeleteFunc(t.Sets, func(s *nft.Set) bool { return !asked[s.Name] })
}
