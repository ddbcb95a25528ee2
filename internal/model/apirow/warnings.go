package apirow

import (
	"cmp"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// PlainWarnings returns warnings without a kind.
func PlainWarnings(texts []string) (out []api.Warning) {
	for _, text := range texts {
		out = append(out, api.Warning{Text: text})
	}
	return out
}

// WarningsOf returns the warnings of a node of any version.
func WarningsOf(s api.NodeStatus) (out []api.Warning) {
	described := map[string]api.Warning{}
	for _, w := range s.WarningDetails {
		described[w.Text] = w
	}
	for _, text := range s.Warnings {
		w, found := described[text]
		if !found {
			w = legacyWarning(text)
		}
		out = append(out, w)
	}
	return out
}

// UnguardedCause returns [api.Workload.UnguardedCause] for a node of any version.
func UnguardedCause(w *api.Workload) string {
	return cmp.Or(w.UnguardedCause, legacyCause(w.Unguarded))
}

// GroupWarnings merges the warnings that have the same reason into the first of them, whose text then has their count.
// Warnings without a reason are kept as they are.
func GroupWarnings(warnings []api.Warning) (out []api.Warning) {
	index := map[string]int{} // into out, by reason
	counts := map[string]int{}
	for _, w := range warnings {
		counts[w.Reason]++
		if w.Reason == "" || counts[w.Reason] == 1 {
			index[w.Reason] = len(out)
			out = append(out, w)
			continue
		}
		first := &out[index[w.Reason]]
		first.Text = fmt.Sprintf("%d workloads, such as %s: %s", counts[w.Reason], first.Workload, w.Reason)
	}
	return out
}
