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
	warnings   []string
}

// PolicyDirWarnings returns warnings for policies in policyDir that select nothing or contain typos. Files have no
// preview, so the status shows them.
func (st *State) PolicyDirWarnings(snap *Policies, view *identity.View) []string {
	cached := st.dirLint.Load()
	if cached == nil || cached.snap != snap || cached.generation != view.Generation {
		cached = &policyDirLint{snap: snap, generation: view.Generation, warnings: lintPolicyDir(snap, view)}
		st.dirLint.Store(cached)
	}
	return cached.warnings
}

func lintPolicyDir(snap *Policies, view *identity.View) (warnings []string) {
	var list []policy.Policy
	for _, p := range snap.ByRef {
		inFile := p.From != store.SourceAPI && p.From != store.SourceKubernetes
		if inFile && len(list) < MaxLinted {
			list = append(list, p.Policy)
		}
	}
	set, err := policy.NewSet(list...)
	if err != nil || len(list) == 0 { // active policies always form a valid set
		return nil
	}
	for _, f := range lint.Check(set, view, lint.Options{Strict: true, Bound: 1}) { // rules are not compared
		selectsNothing := f.Check == "selects-nothing" && f.Severity == lint.Warning
		relevant := selectsNothing || slices.Contains(TypoChecks, f.Check)
		if relevant && len(warnings) < MaxReported {
			warnings = append(warnings, f.Brief()) // the status already lists it as a warning
		}
	}
	return warnings
}

// TypoChecks are the lint checks that find rules that silently have no effect, mostly because a name matches nothing.
var TypoChecks = []string{"never-matches", "label-typo", "unknown-port-name", "service-port", "node-not-denied"}

// MaxLinted limits the policies that are linted, because a preview precedes every apply.
const MaxLinted = 2000

// MaxReported limits the findings listed in the status.
const MaxReported = state.MaxReported
