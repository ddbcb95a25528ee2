package nft

import (
	"time"

	"golang.org/x/sys/unix"
)

// makeSet creates a set with few hash buckets. The kernel allocates all buckets of a set with a size limit immediately:
// 2 MiB for 65,535 elements, or about 30 MiB for a workload. The set is therefore created without a limit, which is added
// afterward. If the kernel cannot change the limit of a set, the set is created with it and then made to shrink.
func (b *Batch) makeSet(t *Table, s *Set, label any) {
	create := uint16(unix.NLM_F_CREATE | unix.NLM_F_EXCL)
	id := uint32(len(b.Labels))
	switch {
	case s.Size == 0 || s.Interval || s.Value != 0: // the size of a map is that of its contents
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
	if s.Verdicts || s.Value != 0 {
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
		if s.Value != 0 {
			a.U32(unix.NFTA_SET_DATA_TYPE, parts[s.Value].kind)
			a.U32(unix.NFTA_SET_DATA_LEN, uint32(s.Value.Padded()))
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

// elements appends elements, split into messages within the kernel's limits.
func (b *Batch) elements(t *Table, s *Set, kind int, flags uint16, list []Element, timeout time.Duration, label any) {
	for len(list) > 0 {
		n := 0 // the elements that fit in this message
		b.Add(kind, flags, t.Family, label, func(a *Attrs) {
			start := len(*a)
			a.ElementsOf(t.Name, s.Name)
			a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() {
				for n < len(list) && n < chunkElements && len(*a)-start < chunkBytes {
					encodeElement(a, s, list[n], timeout)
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

func encodeElement(a *Attrs, s *Set, e Element, timeout time.Duration) {
	a.Nest(unix.NFTA_LIST_ELEM, func() {
		if e == Catchall {
			a.U32(unix.NFTA_SET_ELEM_FLAGS, elemCatchall)
			return
		}
		a.Nest(unix.NFTA_SET_ELEM_KEY, func() { a.text(unix.NFTA_DATA_VALUE, e.Key) })
		if s.Value != 0 {
			a.Nest(unix.NFTA_SET_ELEM_DATA, func() { a.text(unix.NFTA_DATA_VALUE, e.End) })
		} else if e.End != "" {
			a.Nest(nftaSetElemKeyEnd, func() { a.text(unix.NFTA_DATA_VALUE, e.End) })
		}
		if timeout > 0 {
			a.u64(unix.NFTA_SET_ELEM_TIMEOUT, uint64(timeout/time.Millisecond))
		}
	})
}
