package nft

import (
	"bytes"
	"encoding/hex"
	"hash/maphash"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// forms lists the attributes of each expression that need special handling in Canonical: nested data, names with an
// optional null byte, and attributes that the kernel omits when it returns the rule.
var forms = map[string]struct{ nested, names, omitted []uint16 }{
	"immediate": {nested: []uint16{unix.NFTA_IMMEDIATE_DATA}},
	"cmp":       {nested: []uint16{unix.NFTA_CMP_DATA}},
	"bitwise":   {nested: []uint16{unix.NFTA_BITWISE_MASK, unix.NFTA_BITWISE_XOR}},
	"lookup":    {names: []uint16{unix.NFTA_LOOKUP_SET}, omitted: []uint16{unix.NFTA_LOOKUP_SET_ID}},
	"dynset":    {names: []uint16{unix.NFTA_DYNSET_SET_NAME}, omitted: []uint16{unix.NFTA_DYNSET_SET_ID}},
	"objref":    {names: []uint16{unix.NFTA_OBJREF_IMM_NAME}},
	"log":       {names: []uint16{unix.NFTA_LOG_PREFIX}},
}

// Canonical returns a form of a rule's expressions that is equal for the rule as sent and as the kernel returns it:
// attributes are sorted, and zero defaults are omitted. Unknown attributes are kept, so a rule with a foreign
// expression never equals one of Bulkhead's.
func (c *CanonScratch) Canonical(exprs []byte) []byte {
	out := c.out[:0]
	for _, elem := range netlink.Attributes(exprs) {
		name := CText(Find(elem, unix.NFTA_EXPR_NAME))
		form := forms[string(name)]
		out = append(append(out, name...), '[')
		from := len(out)
		parts := c.parts[:0]
		for kind, data := range netlink.Attributes(Find(elem, unix.NFTA_EXPR_DATA)) {
			at := len(out)
			out = append(out, ' ')
			out = strconv.AppendUint(out, uint64(kind), 10)
			out = append(out, '=')
			switch {
			case slices.Contains(form.omitted, kind):
				out = out[:at]
			case slices.Contains(form.names, kind):
				out = strconv.AppendQuote(out, CString(data))
			case slices.Contains(form.nested, kind):
				out = canonicalData(out, data)
			case len(data) <= 8 && zero(data): // a number with its default value
				out = out[:at]
			default:
				out = hex.AppendEncode(out, data)
			}
			if len(out) > at {
				parts = append(parts, [2]int{at, len(out)})
			}
		}
		out = c.sort(out, from, parts)
		out = append(out, ']')
		c.parts = parts
	}
	c.out = out
	return out
}

// ruleSeed is random so that an attacker cannot construct a rule with the ID of another.
var ruleSeed = maphash.MakeSeed()

// Identify returns the ID of a rule, which is the same for the rule as sent and as the kernel returns it. It reuses its
// buffers, because thousands of rules are read in a row.
func Identify(exprs, comment []byte) uint64 {
	scratch := canonPool.Get().(*CanonScratch)
	defer canonPool.Put(scratch)
	scratch.out = append(scratch.Canonical(exprs), 0)
	scratch.out = append(scratch.out, comment...)
	return maphash.Bytes(ruleSeed, scratch.out)
}

// CanonScratch has the reusable buffers of Canonical.
type CanonScratch struct {
	out, sorted []byte
	parts       [][2]int // the ranges of out that hold the attributes of one expression
}

var canonPool = sync.Pool{New: func() any { return new(CanonScratch) }}

// sort rewrites out[from:] with its attributes in ascending order. parts has the start and end offset of each attribute.
func (c *CanonScratch) sort(out []byte, from int, parts [][2]int) []byte {
	byContent := func(a, b [2]int) int { return bytes.Compare(out[a[0]:a[1]], out[b[0]:b[1]]) }
	if slices.IsSortedFunc(parts, byContent) {
		return out
	}
	slices.SortFunc(parts, byContent)
	c.sorted = c.sorted[:0]
	for _, p := range parts {
		c.sorted = append(c.sorted, out[p[0]:p[1]]...)
	}
	return append(out[:from], c.sorted...)
}

// canonicalData appends the canonical form of an NFTA_DATA_* attribute: a value, or a verdict with its target chain.
func canonicalData(out, data []byte) []byte {
	if v := Find(data, unix.NFTA_DATA_VERDICT); v != nil {
		out = append(out, "verdict "...)
		out = hex.AppendEncode(out, Find(v, unix.NFTA_VERDICT_CODE))
		out = append(out, ' ')
		return strconv.AppendQuote(out, CString(Find(v, unix.NFTA_VERDICT_CHAIN)))
	}
	return hex.AppendEncode(out, Find(data, unix.NFTA_DATA_VALUE))
}

func zero(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 })
}
