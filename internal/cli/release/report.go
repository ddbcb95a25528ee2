package release

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
)

// Report is the result of a check.
type Report struct {
	Workloads int                `json:"workloads"` // in the release
	Skipped   int                `json:"skipped"`   // objects of other kinds
	Denied    []Denial           `json:"denied"`
	Hints     []Denial           `json:"hints"`    // denied calls that may never be made, and get no rule
	Unknowns  []declared.Unknown `json:"unknowns"` // what was not checked
	Lost      []Finding          `json:"lost"`     // workloads that their policy no longer selects
	Open      []Finding          `json:"open"`     // workloads that no policy isolates
	Closed    []Finding          `json:"closed"`   // workloads that only the policy of their whole namespace selects
	CutOff    []Finding          `json:"cutOff"`   // new workloads that can neither call nor be called

	Hooks []Finding `json:"hooks,omitempty"` // workloads whose rules are absent at some stage of the release
	Order []Finding `json:"order,omitempty"` // workloads that Flux or Helm would apply just before their rules

	Unasked []string `json:"unasked,omitempty"` // the given answers that match no question

	// Notes repeats the unknowns about routes, kinds and the running state, for programs that predate Unknowns.
	Notes []string `json:"notes,omitempty"`

	Services *directory.Directory `json:"-"` // once the release is deployed

	edits []permit.Edit
	after *state
}

// Denial is a call that the release declares and that policies deny. Its port is 0 if it is not known.
type Denial struct {
	api.Dependency
	Obstacle string   `json:"obstacle,omitempty"` // why no rule can be written
	Commands []string `json:"commands,omitempty"` // that allow a call without a rule, one for each possible port
	IfUnused string   `json:"ifUnused,omitempty"` // the answer that makes it a hint, if it may predate the release
}

// Finding is about the policies of one service.
type Finding struct {
	Service string `json:"service"`
	Reason  string `json:"reason"`
}

// Fails reports whether the release would break a call, take a policy from a workload, or start one that is cut off or
// does not have its rules yet.
func (r *Report) Fails() bool { return len(r.Denied)+len(r.Lost)+len(r.CutOff)+len(r.Hooks) > 0 }

// Fixable reports whether rules can be written for some calls.
func (r *Report) Fixable() bool {
	return slices.ContainsFunc(r.Denied, func(d Denial) bool { return d.Obstacle == "" })
}

func newReport(m *Manifests) *Report {
	r := &Report{
		Denied: []Denial{}, Hints: []Denial{}, Unknowns: []declared.Unknown{},
		Lost: []Finding{}, Open: []Finding{}, Closed: []Finding{}, CutOff: []Finding{},
	}
	for _, kind := range m.Inventory.Unread {
		r.Skipped += kind.Count
	}
	return r
}

// unknowns collects what could not be checked.
type unknowns []declared.Unknown

func (u *unknowns) add(kind, subject, reason string) {
	*u = append(*u, declared.Unknown{Kind: kind, Subject: subject, Reason: reason})
}

func (r *Report) setUnknowns(list unknowns) {
	for _, u := range lastOfEach(list, func(u declared.Unknown) any { return u }) {
		r.Unknowns = append(r.Unknowns, u)
		if u.Kind == declared.UnknownRoute || u.Kind == declared.UnknownKind || u.Kind == declared.UnknownState {
			r.Notes = append(r.Notes, u.Subject+": "+u.Reason)
		}
	}
}
