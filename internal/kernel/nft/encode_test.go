package nft

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// The length of an attribute has 16 bits, and the kernel reports no error if a longer list was truncated.
func TestEncodeKeepsEveryElement(t *testing.T) {
	for _, interval := range []bool{false, true} {
		set := &Set{Name: "peers", Key: Key{IPv6Addr, InetProto, InetService}, Interval: interval}
		var want []Element
		for i := range 6000 {
			e := Element{Key: fmt.Sprintf("%024d", 2*i)}
			if interval {
				e.End = fmt.Sprintf("%024d", 2*i+1)
			}
			want = append(want, e)
		}
		batch := NewBatch().Encode(0, Change{Op: AddElements, Table: exampleTable(), Name: set.Name, Set: set, Elements: want})
		var got []Element
		for m := range netlink.Messages(batch.Buf) {
			for _, element := range netlink.Attributes(Find(m.Body[GenSize:], unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
				got = append(got, ReadElement(element))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("interval %v: the %d decoded elements differ from the %d encoded ones", interval, len(got), len(want))
		}
	}
}

func TestOptimize(t *testing.T) {
	field := func(offset uint32, op expr.CmpOp, data ...byte) []expr.Any {
		load := &expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: uint32(len(data))}
		return []expr.Any{load, &expr.Cmp{Op: op, Data: data}}
	}
	protocol := func(p byte) []expr.Any {
		return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO}, &expr.Cmp{Data: []byte{p}}}
	}
	const eq, neq = expr.CmpOpEq, expr.CmpOpNeq
	for name, tt := range map[string]struct {
		first, second []expr.Any
		want          []expr.Any // nil: unchanged
	}{
		"adjacent fields":    {field(0, eq, 1), field(1, eq, 2), field(0, eq, 1, 2)},
		"a gap":              {field(0, eq, 1), field(2, eq, 2), nil},
		"first is negated":   {field(0, neq, 1), field(1, eq, 2), nil},
		"second is negated":  {field(0, eq, 1), field(1, neq, 2), nil},
		"too wide":           {field(0, eq, make([]byte, widestCompare)...), field(widestCompare, eq, 2), nil},
		"the same protocol":  {protocol(6), protocol(6), protocol(6)},
		"different protocol": {protocol(6), protocol(17), nil},
	} {
		in := slices.Concat(tt.first, tt.second)
		if tt.want == nil {
			tt.want = in
		}
		if got := optimize(in); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %d expressions that differ from the %d wanted", name, len(got), len(tt.want))
		}
	}
}

// A rule that was read back must equal the written one exactly if it has the same effect and comment.
func TestRuleIdentity(t *testing.T) {
	rule := func(comment string, e expr.Any) *Rule { return NewRule(comment, Clause{Exprs: []expr.Any{e}}) }
	jump := func(chain string) expr.Any { return &expr.Verdict{Kind: expr.VerdictJump, Chain: chain} }
	for name, tt := range map[string]struct {
		a, b *Rule
		same bool
	}{
		"the ID of a set": {rule("", &expr.Lookup{SetName: "a", SetID: 1}), rule("", &expr.Lookup{SetName: "a"}), true},
		"another set":     {rule("", &expr.Lookup{SetName: "a"}), rule("", &expr.Lookup{SetName: "b"}), false},
		"inverted":        {rule("", &expr.Lookup{SetName: "a"}), rule("", &expr.Lookup{SetName: "a", Invert: true}), false},
		"another verdict": {verdictRule(expr.VerdictAccept), verdictRule(expr.VerdictDrop), false},
		"another chain":   {rule("", jump("a")), rule("", jump("b")), false},
		"another value":   {rule("", &expr.Cmp{Data: []byte{1}}), rule("", &expr.Cmp{Data: []byte{2}}), false},
		"another comment": {rule("a", jump("a")), rule("b", jump("a")), false},
	} {
		if got := tt.a.Same(tt.b); got != tt.same {
			t.Errorf("%s: same is %v", name, got)
		}
	}
}

func TestKeyText(t *testing.T) {
	key := Key{IPv4Addr, InetProto, InetService}
	element := func(last, port byte) string { return string([]byte{10, 0, 0, last, 6, 0, 0, 0, 0, port, 0, 0}) }
	for want, e := range map[string]Element{
		"10.0.0.1 . tcp . 80":          {Key: element(1, 80)},
		"10.0.0.0/30 . tcp . 80-90":    {Key: element(0, 80), End: element(3, 90)},
		"10.0.0.1-10.0.0.3 . tcp . 80": {Key: element(1, 80), End: element(3, 80)},
		"malformed":                    {Key: "short"},
	} {
		if got := key.Text(e); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
