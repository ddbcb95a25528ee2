package desired

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// policyDirLint caches the lint findings for policyDir.
type policyDirLint struct {
	snap       *Policies
	generation uint64
	found      []string
}

// PolicyDirWarnings returns warnings for policies in policyDir that select nothing or contain typos. Files have no
// preview, so the status shows them.
func (st *State) PolicyDirWarnings(snap *Policies, view *identity.View) []string {
	if was := st.dirLint.Load(); was != nil && was.snap == snap && was.generation == view.Generation {
		return was.found
	}
	var list []policy.Policy
	for _, h := range snap.ByRef {
		if h.From != store.SourceAPI && h.From != store.SourceKubernetes && len(list) < MaxLinted {
			list = append(list, h.Policy)
		}
	}
	is := &policyDirLint{snap: snap, generation: view.Generation}
	if set, err := policy.NewSet(list...); err == nil && len(list) > 0 { // active policies always form a valid set
		for _, f := range lint.Check(set, view, lint.Options{Strict: true, Bound: 1}) { // rules are not compared
			selectsNothing := f.Check == "selects-nothing" && f.Severity == lint.Warning
			if (selectsNothing || slices.Contains(TypoChecks, f.Check)) && len(is.found) < MaxReported {
				is.found = append(is.found, f.Brief()) // the status already lists it as a warning
			}
		}
	}
	st.dirLint.Store(is)
	return is.found
}

// TypoChecks are the lint checks that find names matching nothing. Such a rule silently allows nothing.
var TypoChecks = []string{"never-matches", "label-typo", "unknown-port-name", "service-port"}

// MaxLinted limits the policies that are linted, because a preview precedes every apply.
const MaxLinted = 2000

// MaxReported limits the findings listed in the status.
const MaxReported = state.MaxReported
