package ruleset

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/dnsmatch"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// QueryMatcher is a list of names for a [QueryFilter]. It is immutable.
//
// nftables runs its [dnsmatch.Automaton], and keeps the state in the packet's priority.
type QueryMatcher struct {
	list   dnsmatch.List
	inside func() reader // for a table in a namespace
	err    error
}

var queryMatchers nft.Interner[string, QueryMatcher]

// NewQueryMatcher returns the matcher for name patterns. Equal lists share one.
func NewQueryMatcher(patterns []string) (*QueryMatcher, error) { return newMatcher("", patterns) }

// NewAliasMatcher returns the value of QueryFilter.Aliases for some names, or nil if there are none.
func NewAliasMatcher(names []string) (*QueryMatcher, error) {
	if len(names) == 0 {
		return nil, nil
	}
	return newMatcher(aliasPrefix, names)
}

// newMatcher returns a matcher whose chain and maps have names with a prefix.
func newMatcher(prefix string, patterns []string) (*QueryMatcher, error) {
	key := prefix + " " + strings.Join(patterns, " ")
	m := queryMatchers.Get(key, func() *QueryMatcher {
		list, err := dnsmatch.NewList(patterns)
		return &QueryMatcher{list: list, err: err, inside: sync.OnceValue(func() reader { return readerOf(prefix, dnsmatch.Compile(list)) })}
	})
	if m.err != nil {
		return nil, m.err
	}
	return m, nil
}

// SampleQueryTable returns a table with the rules of a query filter and an automaton of one state, for probes. A real
// automaton needs no other feature of the kernel, and takes long to compile.
func SampleQueryTable() *nft.Table {
	sample := readerOf("", &dnsmatch.Automaton{
		Edges:     map[dnsmatch.Edge]dnsmatch.State{{From: dnsmatch.Name}: dnsmatch.Refused},
		Otherwise: map[dnsmatch.State]dnsmatch.State{dnsmatch.Name: dnsmatch.Denied},
	})
	matcher := &QueryMatcher{inside: func() reader { return sample }}
	return Spec{Mode: policy.Enforce, Queries: QueryFilter{Allowed: matcher}}.insideQueryTable()
}

// NamesOf returns the list of a matcher.
func NamesOf(m *QueryMatcher) dnsmatch.List { return m.list }

// aliasPrefix begins the names of the chains and maps for aliases.
const aliasPrefix = "alias_"

// reader has the maps of an automaton, and the chains that feed a packet to it.
type reader struct {
	transitions
	maps  []*nft.Set
	chain *nft.Chain // reads the start of the packet
	step  *nft.Chain // reads one byte for chain
}

// readerOf returns the reader for the automaton of one list.
//
// The names of its maps and its step derive from their contents. Another list therefore gets new ones, and one chain
// switches to them. If they changed in place, a query that is being read could continue in another automaton.
func readerOf(prefix string, a *dnsmatch.Automaton) reader {
	edges, defaults := transitionMaps(a)
	sum := sha256.New()
	for _, s := range []*nft.Set{edges, defaults} {
		nft.SortElements(s.Members)
		s.Size = uint32(len(s.Members))
		for _, e := range s.Members {
			sum.Write([]byte(e.Key + e.End))
		}
	}
	suffix := fmt.Sprintf("_%x", sum.Sum(nil)[:8])
	edges.Name, defaults.Name = prefix+edges.Name+suffix, prefix+defaults.Name+suffix
	return transitions{edges: edges.Name, defaults: defaults.Name}.reader(prefix, suffix, edges, defaults)
}

func stateBytes(s dnsmatch.State) []byte { return binary.NativeEndian.AppendUint32(nil, uint32(s)) }

// transitionMaps returns the maps for an automaton, or for some states of one. Their elements are not sorted.
func transitionMaps(a *dnsmatch.Automaton) (edges, defaults *nft.Set) {
	// nft has no type for a plain byte, so the key uses another of that size.
	edges = &nft.Set{Name: "edges", Key: nft.Key{nft.ClassID, nft.InetProto}, Value: nft.ClassID}
	defaults = &nft.Set{Name: "defaults", Key: nft.Key{nft.ClassID}, Value: nft.ClassID}
	edges.Members = make([]nft.Element, 0, len(a.Edges))
	add := func(s *nft.Set, key []byte, to dnsmatch.State) {
		s.Members = append(s.Members, nft.Element{Key: string(key), End: string(stateBytes(to))})
	}
	for e, to := range a.Edges {
		add(edges, append(stateBytes(e.From), e.Byte, 0, 0, 0), to)
	}
	for from, to := range a.Otherwise {
		add(defaults, stateBytes(from), to)
	}
	return edges, defaults
}

// transitions names the maps of an automaton.
type transitions struct {
	edges, defaults string
	starts          string // for a [dnsmatch.Pool], the state that replaces [dnsmatch.Name] on each interface; else empty
}

func (m transitions) reader(prefix, suffix string, maps ...*nft.Set) reader {
	step := m.stepChain(prefix + stepChain + suffix)
	return reader{transitions: m, maps: maps, chain: readingChain(prefix+readChain, step.Name), step: step}
}

// stepChain returns a chain that feeds the byte at [currentByteAt] to the automaton. A final state has no transition.
func (m transitions) stepChain(name string) *nft.Chain {
	key := Family{}.known().Key
	c := &nft.Chain{Name: name}
	if m.starts != "" {
		c.Add("", inState(dnsmatch.Name), key(interfaceField).nextState(m.starts))
	}
	c.Add("", hasStateBit(dnsmatch.AfterHeader), IsL4(identity.UDP), setState(dnsmatch.InDatagram))
	edge := key(stateField, transportField(currentByteAt, 1)).nextState(m.edges)
	otherwise := key(stateField).nextState(m.defaults)
	c.Add("", edge, Return())
	c.Add("", otherwise)
	c.Add("", lacksStateBits(dnsmatch.Retry), Return())

	c.Add("", removeStateBit(dnsmatch.Retry), edge, Return())
	c.Add("", otherwise)
	return c
}

var stateField = Field{Text: "meta priority", Size: 4, Load: func(r uint32) expr.Any {
	return &expr.Meta{Key: expr.MetaKeyPRIORITY, Register: r}
}}

var interfaceField = Field{Text: "iif", Size: 4, Load: func(r uint32) expr.Any {
	return &expr.Meta{Key: expr.MetaKeyIIF, Register: r}
}}

var storeState = &expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: 1}

// nextState sets the state to the key's value in a map, if it has one.
func (k Lookup) nextState(set string) nft.Clause {
	find := &expr.Lookup{SourceRegister: 1, DestRegister: 1, IsDestRegSet: true, SetName: set}
	c := k.then("meta priority set "+k.text+" map @"+set, find)
	c.Exprs = append(c.Exprs, storeState)
	return c
}

func setState(s dnsmatch.State) nft.Clause {
	value := &expr.Immediate{Register: 1, Data: stateBytes(s)}
	return nft.Clause{Text: "meta priority set " + nft.ClassText(uint32(s)), Exprs: []expr.Any{value, storeState}}
}

func inState(s dnsmatch.State) nft.Clause {
	return Family{}.known().Key(stateField).Is(nft.ClassText(uint32(s)), stateBytes(s))
}

// hasStateBit matches the states that have one of some bits.
func hasStateBit(bits dnsmatch.State) nft.Clause {
	return nft.Clause{
		Text:  fmt.Sprintf("meta priority & %s != none", nft.ClassText(uint32(bits))),
		Exprs: []expr.Any{load(expr.MetaKeyPRIORITY), Mask(stateBytes(bits)...), Unequal(stateBytes(0)...)},
	}
}

// lacksStateBits matches the states that have none of some bits.
func lacksStateBits(bits dnsmatch.State) nft.Clause {
	return nft.Clause{
		Text:  fmt.Sprintf("meta priority & %s == none", nft.ClassText(uint32(bits))),
		Exprs: []expr.Any{load(expr.MetaKeyPRIORITY), Mask(stateBytes(bits)...), Equal(stateBytes(0)...)},
	}
}

func removeStateBit(bit dnsmatch.State) nft.Clause {
	return nft.Clause{
		Text:  "meta priority set meta priority & " + nft.ClassText(uint32(^bit)),
		Exprs: []expr.Any{load(expr.MetaKeyPRIORITY), Mask(stateBytes(^bit)...), storeState},
	}
}
