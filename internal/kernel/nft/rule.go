package nft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// Clause is one part of a rule: its text in nft, and its expressions.
//
// nft omits a clause that a later one implies, such as "meta nfproto ipv4" before "ip daddr", so Text may be empty.
// Such clauses are still needed: without them, nft prints "@nh,128,32" for an address.
type Clause struct {
	Text  string
	Exprs []expr.Any
}

// rules holds one shared copy of each rule, by ID. Every workload has hundreds of rules, and most of them are the same
// as those of other workloads.
var rules Interner[uint64, Rule]

// NewRule joins clauses into a rule. It panics if an expression cannot be encoded.
func NewRule(comment string, clauses ...Clause) *Rule {
	var text, sets []string
	var target string
	var wire Attrs
	var compat Attrs // the encoding for kernels without the queue expression; nil if the rule does not queue
	var exprs []expr.Any
	for _, c := range clauses {
		if c.Text != "" {
			text = append(text, c.Text)
		}
		exprs = append(exprs, c.Exprs...)
	}
	for _, e := range optimize(exprs) {
		data := marshal(e, text)
		switch e := e.(type) {
		case *expr.Lookup:
			sets = append(sets, e.SetName)
		case *expr.Verdict:
			target = e.Chain
		case *expr.Dynset:
			sets = append(sets, e.SetName)
		}
		if q, ok := e.(*expr.Queue); ok {
			if compat == nil {
				compat = slices.Clone(wire)
			}
			compat.Bytes(unix.NFTA_LIST_ELEM|Nested, marshal(nfqueueTarget(q), text))
		} else if compat != nil {
			compat.Bytes(unix.NFTA_LIST_ELEM|Nested, data)
		}
		wire.Bytes(unix.NFTA_LIST_ELEM|Nested, data)
	}
	id := Identify(wire, []byte(comment))
	return rules.Get(id, func() *Rule {
		// The rule is long-lived, so its buffers are cloned to drop their spare capacity.
		r := &Rule{Text: strings.Join(text, " "), Comment: comment, Sets: sets, Target: target, Wire: bytes.Clone(wire), ID: id}
		r.cgroups = slices.ContainsFunc(exprs, func(e expr.Any) bool { _, is := e.(*expr.Socket); return is })
		if compat != nil {
			r.compat = bytes.Clone(compat)
			r.compatID = Identify(compat, []byte(comment))
		}
		return r
	})
}

// marshal encodes an expression. text is the text of its rule, for the panic message.
func marshal(e expr.Any, text []string) []byte {
	if f, ok := e.(*Forward); ok {
		return f.encode()
	}
	if ct, ok := e.(*expr.Ct); ok && (ct.Key >= CtSourceIP || ct.Key == expr.CtKeyPROTODST) {
		return marshalCt(ct)
	}
	data, err := expr.Marshal(unix.NFPROTO_INET, e)
	if err != nil {
		panic(fmt.Sprintf("rule %q: %v", strings.Join(text, " "), err))
	}
	return data
}

// nfqueueTarget returns the iptables NFQUEUE target, which the compatibility layer of nftables loads on kernels without the
// queue expression.
//
// Source: struct xt_NFQ_info_v3 in uapi/linux/netfilter/xt_NFQUEUE.h.
func nfqueueTarget(q *expr.Queue) *expr.Target {
	info := binary.NativeEndian.AppendUint16(nil, q.Num)
	info = binary.NativeEndian.AppendUint16(info, q.Total)
	info = binary.NativeEndian.AppendUint16(info, uint16(q.Flag))
	info = append(info, 0, 0) // aligned to eight bytes
	return &expr.Target{Name: "NFQUEUE", Rev: 3, Info: (*xt.Unknown)(&info)}
}

// marshalCt encodes a ct expression with its direction, which the library omits.
func marshalCt(e *expr.Ct) []byte {
	var a Attrs
	a.Name(unix.NFTA_EXPR_NAME, "ct")
	a.Nest(unix.NFTA_EXPR_DATA, func() {
		a.U32(unix.NFTA_CT_KEY, uint32(e.Key))
		a.U32(unix.NFTA_CT_DREG, e.Register)
		a.Bytes(unix.NFTA_CT_DIRECTION, []byte{byte(e.Direction)})
	})
	return a
}

// Forward is the expression fwd, which the library lacks.
type Forward struct {
	expr.Any        // always nil; it provides the library's unexported methods
	Register uint32 // has the index of the interface
}

func (f *Forward) encode() []byte {
	var a Attrs
	a.Name(unix.NFTA_EXPR_NAME, "fwd")
	a.Nest(unix.NFTA_EXPR_DATA, func() { a.U32(unix.NFTA_FWD_SREG_DEV, f.Register) })
	return a
}

// Keys that the library lacks (uapi/linux/netfilter/nf_tables.h).
const (
	CtSourceIP  expr.CtKey = 19 // NFT_CT_SRC_IP
	CtDestIP    expr.CtKey = 20 // NFT_CT_DST_IP
	CtSourceIP6 expr.CtKey = 21 // NFT_CT_SRC_IP6
	CtDestIP6   expr.CtKey = 22 // NFT_CT_DST_IP6
)
