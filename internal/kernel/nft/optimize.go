package nft

import (
	"reflect"
	"slices"

	"github.com/google/nftables/expr"
)

// widestCompare is the most bytes that one expression can compare (struct nft_data).
const widestCompare = 16

// optimize reduces the number of expressions, because the kernel needs about 3 µs to create each. It drops repeated
// meta comparisons and merges comparisons of adjacent fields, which nft still prints separately.
func optimize(exprs []expr.Any) []expr.Any {
	var out []expr.Any
	for i := 0; i < len(exprs); i++ {
		if i+1 == len(exprs) {
			return append(out, exprs[i])
		}
		want, ok := exprs[i+1].(*expr.Cmp)
		if !ok || want.Op != expr.CmpOpEq {
			out = append(out, exprs[i])
			continue
		}
		switch load := exprs[i].(type) {
		case *expr.Meta:
			if !hasComparison(out, load, want) {
				out = append(out, load, want)
			}
		case *expr.Payload:
			out = appendFieldMatch(out, load, want)
		default:
			out = append(out, load, want)
		}
		i++ // the comparison was handled together with its load
	}
	return out
}

// hasComparison reports whether exprs already contains the comparison.
func hasComparison(exprs []expr.Any, load *expr.Meta, want *expr.Cmp) bool {
	for i := range len(exprs) - 1 {
		if reflect.DeepEqual(exprs[i], load) && reflect.DeepEqual(exprs[i+1], want) {
			return true
		}
	}
	return false
}

// appendFieldMatch appends the comparison of a field, or merges it into the previous one.
func appendFieldMatch(exprs []expr.Any, load *expr.Payload, want *expr.Cmp) []expr.Any {
	n := len(exprs)
	if n < 2 {
		return append(exprs, load, want)
	}
	prevLoad, isLoad := exprs[n-2].(*expr.Payload)
	prevWant, isCmp := exprs[n-1].(*expr.Cmp)
	followsFieldMatch := isLoad && isCmp && prevWant.Op == expr.CmpOpEq
	if !followsFieldMatch || !canMerge(prevLoad, load) {
		return append(exprs, load, want)
	}
	mergedLoad := *prevLoad
	mergedLoad.Len += load.Len
	mergedWant := &expr.Cmp{Op: expr.CmpOpEq, Register: prevWant.Register, Data: slices.Concat(prevWant.Data, want.Data)}
	return append(exprs[:n-2], &mergedLoad, mergedWant)
}

// canMerge reports whether the second field directly follows the first, and both fit in one comparison.
func canMerge(first, second *expr.Payload) bool {
	adjacent := first.Base == second.Base && first.Offset+first.Len == second.Offset
	return adjacent && first.Len+second.Len <= widestCompare
}
