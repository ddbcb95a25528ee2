package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	// maxNodeGaps is the number of gaps of removed nodes up to which each keeps its own.
	maxNodeGaps = 10
	// maxFoldedGaps is the number of gaps from which FoldGaps also joins those that do not overlap.
	maxFoldedGaps = MaxGaps / 2
)

// FoldGaps joins the overlapping gaps of removed nodes that concern the same service, if there are many. The result has
// the name of the latest node. It reuses the list.
func FoldGaps(gaps []api.Gap) []api.Gap {
	if len(gaps) <= maxNodeGaps {
		return gaps
	}
	kind := func(a, b api.Gap) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Affects, b.Affects))
	}
	slices.SortFunc(gaps, func(a, b api.Gap) int {
		return cmp.Or(kind(a, b), a.Time.Compare(b.Time), cmp.Compare(a.Node, b.Node))
	})
	for distance := time.Duration(0); ; distance = max(4*distance, time.Minute) {
		out := gaps[:0]
		for _, g := range gaps {
			last := len(out) - 1
			if last < 0 || kind(out[last], g) != 0 || g.Time.Sub(out[last].Last) > distance {
				out = append(out, g)
				continue
			}
			g.OtherNodes += out[last].OtherNodes
			if g.Node != out[last].Node {
				g.OtherNodes++
			}
			if g.Workload != out[last].Workload {
				g.Workload = ""
			}
			out[last] = JoinGaps(g, out[last])
		}
		gaps = out
		if len(gaps) <= maxFoldedGaps || distance > 365*24*time.Hour {
			return gaps
		}
	}
}

// Services returns the services of which a matching call or period has one, or nil for any.
func (f *Filter) Services() []string { return f.services }

// Needles returns lists of texts. The JSON of a matching row contains one of each list.
func (f *Filter) Needles() [][][]byte { return f.needles }
