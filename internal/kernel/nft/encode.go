package nft

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Attributes and values that package unix lacks (uapi/linux/netfilter/nf_tables.h).
const (
	TableOwner   = 0x2 // NFT_TABLE_F_OWNER, kernel 5.12
	TablePersist = 0x4 // NFT_TABLE_F_PERSIST, kernel 6.9

	nftaTableOwner    = 7
	nftaSetElemKeyEnd = 10
	nftaSetExpr       = 17
	nftaSetExprs      = 18
	NftaSetCount      = 20
	nftaSetDescConcat = 2
	nftaSetFieldLen   = 1

	setEval   = 0x20 // NFT_SET_EVAL: packets may add elements
	setConcat = 0x80 // NFT_SET_CONCAT

	elemCatchall = 2 // NFT_SET_ELEM_CATCHALL

	msgDestroyElements = 30 // NFT_MSG_DESTROYSETELEM, kernel 6.3: deleting a missing element is no error

	UdataRuleComment = 0 // libnftnl/include/libnftnl/udata.h
	udataSetComment  = 7
)

// An attribute list is limited to 64 KiB, and a longer one is truncated without an error.
const (
	chunkElements = 1000
	chunkBytes    = 48 << 10
)

// elementOverhead is the size of the three attribute headers around a key, plus one byte for its share of the message.
const elementOverhead = 3*unix.SizeofNlAttr + 1

// Encode appends changes to the batch and returns it. Tables that they create get the given flags.
func (b *Batch) Encode(flags uint32, changes ...Change) *Batch {
	for _, c := range changes {
		EncodeChange(c, b, flags)
	}
	return b
}

// EncodeChange appends a change to a batch. If it creates a table, the table gets the given flags.
func EncodeChange(c Change, b *Batch, flags uint32) {
	t := c.Table
	var label any = c
	b.Writes = b.Writes || c.writes()
	switch c.Op {
	case CreateTable:
		b.NewTable(t, flags)
	case DeleteTable:
		b.Tables = append(b.Tables, c)
		b.Add(unix.NFT_MSG_DELTABLE, 0, t.Family, label, func(a *Attrs) { a.Name(unix.NFTA_TABLE_NAME, t.Name) })
	case AddCounter:
		b.Add(unix.NFT_MSG_NEWOBJ, unix.NLM_F_CREATE, t.Family, label, func(a *Attrs) {
			a.Name(unix.NFTA_OBJ_TABLE, t.Name)
			a.Name(unix.NFTA_OBJ_NAME, c.Name)
			a.U32(unix.NFTA_OBJ_TYPE, unix.NFT_OBJECT_COUNTER)
			a.Nest(unix.NFTA_OBJ_DATA, func() {})
		})
	case DeleteCounter:
		b.Add(unix.NFT_MSG_DELOBJ, 0, t.Family, label, func(a *Attrs) {
			a.Name(unix.NFTA_OBJ_TABLE, t.Name)
			a.Name(unix.NFTA_OBJ_NAME, c.Name)
			a.U32(unix.NFTA_OBJ_TYPE, unix.NFT_OBJECT_COUNTER)
		})
	case AddSet:
		b.makeSet(t, c.Set, label)
	case DeleteSet:
		b.Add(unix.NFT_MSG_DELSET, 0, t.Family, label, func(a *Attrs) {
			a.Name(unix.NFTA_SET_TABLE, t.Name)
			a.Name(unix.NFTA_SET_NAME, c.Name)
		})
	case FlushSet:
		b.Add(unix.NFT_MSG_DELSETELEM, 0, t.Family, label, func(a *Attrs) { a.ElementsOf(t.Name, c.Name) })
	case AddElements:
		if c.Set.Verdicts {
			b.verdicts(c)
			break
		}
		b.elements(t, c.Set, unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, c.Elements, c.Timeout, label)
	case DeleteElements:
		kind := unix.NFT_MSG_DELSETELEM
		if b.Destroys && FilledAtRuntime(c.Set) { // some may have expired since they were read
			kind = msgDestroyElements
		}
		b.elements(t, c.Set, kind, 0, c.Elements, 0, label)
	case AddChain:
		b.newChain(t, c.Chain, label)
	case DeleteChain:
		b.Add(unix.NFT_MSG_DELCHAIN, 0, t.Family, label, func(a *Attrs) {
			a.Name(unix.NFTA_CHAIN_TABLE, t.Name)
			a.Name(unix.NFTA_CHAIN_NAME, c.Name)
		})
	case FlushChain:
		b.Add(unix.NFT_MSG_DELRULE, 0, t.Family, label, func(a *Attrs) {
			a.Name(unix.NFTA_RULE_TABLE, t.Name)
			a.Name(unix.NFTA_RULE_CHAIN, c.Name)
		})
	case AddRules:
		for _, r := range c.Chain.Rules {
			b.newRule(t, c.Chain, r)
		}
	}
}

// writes reports whether the change certainly modifies the ruleset, so that its transaction gets a new generation.
func (c Change) writes() bool {
	switch c.Op {
	case AddElements, DeleteElements:
		return !FilledAtRuntime(c.Set)
	case AddRules:
		return len(c.Chain.Rules) > 0
	}
	return false
}

// makeSet creates a set with few hash buckets. The kernel allocates all buckets of a set with a size limit immediately:
// 2 MiB for 65,535 elements, or about 30 MiB for a workload. The limit is therefore added afterward.
func (b *Batch) makeSet(t *Table, s *Set, label any) {
	create := uint16(unix.NLM_F_CREATE | unix.NLM_F_EXCL)
	id := uint32(len(b.Labels))
	switch {
	case s.Size == 0 || s.Interval:
		b.NewSet(t, s, create, id, label)
	case b.Resizes:
		unlimited := *s
		unlimited.Size = 0
		b.NewSet(t, &unlimited, create, id, label)
		b.NewSet(t, s, unix.NLM_F_CREATE, id, label)
	default:
		b.NewSet(t, s, create, id, label)
		b.shrink(t, s, label)
	}
}

// shrink adds an element to a new set and deletes it, because the kernel shrinks a hash table only when an element is
// removed (automatic_shrinking in lib/rhashtable.c).
func (b *Batch) shrink(t *Table, s *Set, label any) {
	zeroKey := make([]byte, s.Key.Size())
	placeholder := []Element{{Key: string(zeroKey)}}
	b.elements(t, s, unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, placeholder, 0, label)
	b.elements(t, s, unix.NFT_MSG_DELSETELEM, 0, placeholder, 0, label)
}

// NewTable creates a table, or takes over an existing one that has no owner.
func (b *Batch) NewTable(t *Table, flags uint32) {
	label := fmt.Sprintf("table %s %s", t.Family, t.Name)
	b.Tables = append(b.Tables, Change{Op: CreateTable, Table: t})
	b.Add(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, t.Family, label, func(a *Attrs) {
		a.Name(unix.NFTA_TABLE_NAME, t.Name)
		a.U32(unix.NFTA_TABLE_FLAGS, flags)
	})
}

func (s *Set) flags() uint32 {
	var f uint32
	if s.Interval {
		f |= unix.NFT_SET_INTERVAL
	}
	if len(s.Key) > 1 {
		f |= setConcat
	}
	if s.Dynamic {
		f |= setEval
	}
	if s.Timeout > 0 {
		f |= unix.NFT_SET_TIMEOUT
	}
	if s.Verdicts {
		f |= unix.NFT_SET_MAP
	}
	return f
}

func (b *Batch) NewSet(t *Table, s *Set, flags uint16, id uint32, label any) {
	b.Add(unix.NFT_MSG_NEWSET, flags, t.Family, label, func(a *Attrs) {
		a.Name(unix.NFTA_SET_TABLE, t.Name)
		a.Name(unix.NFTA_SET_NAME, s.Name)
		a.U32(unix.NFTA_SET_ID, id)
		a.U32(unix.NFTA_SET_FLAGS, s.flags())
		a.U32(unix.NFTA_SET_KEY_TYPE, s.Key.number())
		a.U32(unix.NFTA_SET_KEY_LEN, uint32(s.Key.Size()))
		if s.Verdicts {
			a.U32(unix.NFTA_SET_DATA_TYPE, unix.NFT_DATA_VERDICT)
		}
		if s.Timeout > 0 {
			a.u64(unix.NFTA_SET_TIMEOUT, uint64(s.Timeout/time.Millisecond))
		}
		if s.Size > 0 || len(s.Key) > 1 {
			a.Nest(unix.NFTA_SET_DESC, func() { s.describe(a) })
		}
		if s.Counted {
			a.Nest(nftaSetExpr, func() {
				a.Name(unix.NFTA_EXPR_NAME, "counter")
				a.Nest(unix.NFTA_EXPR_DATA, func() {})
			})
		}
		if s.Comment != "" {
			a.Bytes(unix.NFTA_SET_USERDATA, Comment(udataSetComment, s.Comment))
		}
	})
}

// describe appends the size limit of the set and the length of each part of its key.
func (s *Set) describe(a *Attrs) {
	if s.Size > 0 {
		a.U32(unix.NFTA_SET_DESC_SIZE, s.Size)
	}
	if len(s.Key) < 2 {
		return
	}
	a.Nest(nftaSetDescConcat, func() {
		for _, p := range s.Key {
			a.Nest(unix.NFTA_LIST_ELEM, func() { a.U32(nftaSetFieldLen, uint32(parts[p].size)) })
		}
	})
}

// Comment encodes a comment as nft does: type, length and null-terminated text.
func Comment(kind byte, text string) []byte {
	b := []byte{kind, byte(len(text) + 1)}
	b = append(b, text...)
	return append(b, 0)
}

// elements appends elements, split into messages within the kernel's limits.
func (b *Batch) elements(t *Table, s *Set, kind int, flags uint16, list []Element, timeout time.Duration, label any) {
	b.reserve(len(list) * (elementOverhead + s.Key.Size()))
	for len(list) > 0 {
		n := 0
		b.Add(kind, flags, t.Family, label, func(a *Attrs) {
			start := len(*a)
			a.ElementsOf(t.Name, s.Name)
			a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() {
				for n < len(list) && n < chunkElements && len(*a)-start < chunkBytes {
					encodeElement(a, list[n], timeout)
					n++
				}
			})
		})
		list = list[n:]
	}
}

// verdicts adds elements to a verdict map, one message for each.
func (b *Batch) verdicts(c Change) {
	for _, e := range c.Elements {
		b.Add(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, c.Table.Family, c, func(a *Attrs) {
			a.ElementsOf(c.Table.Name, c.Set.Name)
			a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() { encodeGotoElement(a, e, c.Chain) })
		})
	}
}

// encodeGotoElement appends an element of a verdict map whose verdict is to go to a chain.
func encodeGotoElement(a *Attrs, e Element, target *Chain) {
	code := int32(unix.NFT_GOTO)
	verdict := func() {
		a.U32(unix.NFTA_VERDICT_CODE, uint32(code))
		a.Name(unix.NFTA_VERDICT_CHAIN, target.Name)
	}
	a.Nest(unix.NFTA_LIST_ELEM, func() {
		a.Nest(unix.NFTA_SET_ELEM_KEY, func() { a.text(unix.NFTA_DATA_VALUE, e.Key) })
		a.Nest(unix.NFTA_SET_ELEM_DATA, func() { a.Nest(unix.NFTA_DATA_VERDICT, verdict) })
	})
}

func encodeElement(a *Attrs, e Element, timeout time.Duration) {
	a.Nest(unix.NFTA_LIST_ELEM, func() {
		if e == Catchall {
			a.U32(unix.NFTA_SET_ELEM_FLAGS, elemCatchall)
			return
		}
		a.Nest(unix.NFTA_SET_ELEM_KEY, func() { a.text(unix.NFTA_DATA_VALUE, e.Key) })
		if e.End != "" {
			a.Nest(nftaSetElemKeyEnd, func() { a.text(unix.NFTA_DATA_VALUE, e.End) })
		}
		if timeout > 0 {
			a.u64(unix.NFTA_SET_ELEM_TIMEOUT, uint64(timeout/time.Millisecond))
		}
	})
}

func (b *Batch) newChain(t *Table, c *Chain, label any) {
	b.Add(unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE|unix.NLM_F_EXCL, t.Family, label, func(a *Attrs) {
		a.Name(unix.NFTA_CHAIN_TABLE, t.Name)
		a.Name(unix.NFTA_CHAIN_NAME, c.Name)
		if c.Hook == nil {
			return
		}
		a.Nest(unix.NFTA_CHAIN_HOOK, func() {
			a.U32(unix.NFTA_HOOK_HOOKNUM, c.Hook.Number)
			a.U32(unix.NFTA_HOOK_PRIORITY, uint32(c.Hook.Priority))
			if c.Hook.Device != "" {
				a.Name(unix.NFTA_HOOK_DEV, c.Hook.Device)
			}
		})
		policy := uint32(1) // NF_ACCEPT
		if c.Hook.Drop {
			policy = 0 // NF_DROP
		}
		a.U32(unix.NFTA_CHAIN_POLICY, policy)
		a.Name(unix.NFTA_CHAIN_TYPE, "filter")
	})
}

// ruleLabel identifies the rule that a message adds.
type ruleLabel struct {
	table *Table
	chain *Chain
	rule  *Rule
}

func (l ruleLabel) String() string {
	return fmt.Sprintf("table %s %s: chain %s: rule %q", l.table.Family, l.table.Name, l.chain.Name, l.rule.Text)
}

func (b *Batch) newRule(t *Table, c *Chain, r *Rule) {
	b.Add(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_APPEND, t.Family, ruleLabel{t, c, r}, func(a *Attrs) {
		a.Name(unix.NFTA_RULE_TABLE, t.Name)
		a.Name(unix.NFTA_RULE_CHAIN, c.Name)
		a.Nest(unix.NFTA_RULE_EXPRESSIONS, func() {
			if b.Compat && r.compat != nil {
				*a = append(*a, r.compat...)
			} else {
				*a = append(*a, r.Wire...)
			}
		})
		if r.Comment != "" {
			a.Bytes(unix.NFTA_RULE_USERDATA, Comment(UdataRuleComment, r.Comment))
		}
	})
}
