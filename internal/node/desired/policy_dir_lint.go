package desired

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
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
	if set, err := policy.NewSet(list...); err == nil && len(list) > 0 { // they are active, so it is
		for _, f := range lint.Check(set, view, lint.Options{Strict: true, Bound: 1}) { // rules are not compared
			nobody := f.Check == "selects-nothing" && f.Severity == lint.Warning
			if (nobody || slices.Contains(TypoChecks, f.Check)) && len(is.found) < MaxReported {
				is.found = append(is.found, strings.Replace(f.String(), ": warning: ", ": ", 1)) // it is listed as one
			}
		}
	}
	st.dirLint.Store(is)
	return is.found
}

// TypoChecks are the lint checks that find names matching nothing. Such a rule silently allows nothing.
var TypoChecks = []string{"never-matches", "label-typo", "unknown-port-name", "service-port"}

// MaxLinted limits the policies that a preview looks through: it is asked before every apply.
const MaxLinted = 2000

// MaxReported limits the findings listed in the status.
const MaxReported = state.MaxReported
