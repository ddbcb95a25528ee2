package unprotected

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// renewEvery is how often the record of a running service is written without a change, so that it does not expire.
	renewEvery = directory.GoneAfter / 4
	// maxPolicies limits the policies that a record names.
	maxPolicies = 8
)

// subject is a service, or the target of a quarantine.
type subject struct {
	identity.Service
	quarantine string // the kind of the target; empty for a service
}

func (s subject) target() state.QuarantineTarget {
	return state.QuarantineTarget{Kind: s.quarantine, Namespace: s.Namespace, Name: s.Name}
}

func (s subject) key(owner string) string { return owner + "|" + s.quarantine + "|" + s.String() }

func compareSubjects(a, b subject) int { return strings.Compare(a.key(""), b.key("")) }

// record is the last known protection of a subject. That of an unprotected service only shows that it is not new.
type record struct {
	// Version counts the writes. It is 0 at first sight, so a node that lacks the ledger yet replaces nothing.
	Version uint64    `json:"version,omitempty"`
	Written time.Time `json:"written"`
	Since   time.Time `json:"since"` // of the following fields

	Parts    parts     `json:"parts,omitempty"`    // of any of its workloads; see expectedOf
	Policies []string  `json:"policies,omitempty"` // that give them
	ModeFrom string    `json:"modeFrom,omitempty"` // as in api.ModeOrigin
	Until    time.Time `json:"until,omitzero"`     // the end of a quarantine

	labeling
	grouping

	// Unused has the parts that it has gained while it was stopped, or just before that, until a workload runs with them.
	Unused parts `json:"unused,omitempty"`

	// Untried is set during a loss, or while the service is stopped, if the policies may allow less than those that were last
	// enforced for a workload.
	Untried bool `json:"untried,omitempty"`

	// Missing has the parts whose loss from the policies was reported. A command that lowers the mode afterwards, as
	// protect does to try new policies, does not declare that loss.
	Missing parts `json:"missing,omitempty"`

	Stray    bool `json:"stray,omitempty"`    // it began unrestricted beside services that were all enforced
	Accepted bool `json:"accepted,omitempty"` // a user has acknowledged that it is unrestricted

	Alert episode `json:"alert,omitzero"` // that is open
}

// protectionIn returns what some workloads have in common, as far as it is expected of each. A part counts as present in one that
// has never had it, or that has no use for it.
func (r record) protectionIn(s *state.State, sub subject, workloads ...*identity.Workload) protection {
	if sub.quarantine != "" {
		return protectionOf(s, sub)
	}
	common := protection{^quarantined, policy.Enforce}
	for _, x := range workloads {
		if expected := r.expectedOf(x); expected != 0 || len(r.Groups) == 0 {
			p := protectionOf(s, sub, x)
			common.written &= p.written | r.Parts&^expected | unreachable(x, p.written)
			common.mode = min(common.mode, p.mode)
		}
	}
	return common
}

// lostBy returns the recorded parts that some workloads lack.
func (r record) lostBy(s *state.State, sub subject, workloads ...*identity.Workload) parts {
	if r.Parts == 0 {
		return 0
	}
	return r.Parts &^ r.protectionIn(s, sub, workloads...).active()
}

var recordRules = ledger.Rules[record]{
	Merge: func(a, b record) record {
		if a.Written.IsZero() {
			return b
		}
		b.Policies = b.Policies[:min(len(b.Policies), maxPolicies)]
		return slices.MaxFunc([]record{a, b}, func(x, y record) int {
			return cmp.Or(cmp.Compare(x.Version, y.Version), cmp.Compare(x.Parts, y.Parts), y.Written.Compare(x.Written),
				cmp.Compare(len(x.Labels), len(y.Labels)), cmp.Compare(fmt.Sprint(x), fmt.Sprint(y)))
		})
	},
	Until: func(r record) time.Time { return r.Written.Add(directory.GoneAfter + renewEvery) },
	Bytes: 16 << 20,
}

// recordsOf returns the records of one owner.
func recordsOf(all map[string]record, owner string) map[subject]record {
	out := map[subject]record{}
	for key, r := range all {
		rest, isOwn := strings.CutPrefix(key, owner+"|")
		kind, name, _ := strings.Cut(rest, "|")
		if service, err := identity.ParseService(name); isOwn && err == nil {
			out[subject{service, kind}] = r
		}
	}
	return out
}

// put stores a record, and sends it to the other nodes.
func (w *Watcher) put(sub subject, r record) {
	if old, known := w.records[sub]; known {
		r.Version = old.Version + 1
	} else {
		w.edits.stored = nil // its namespace may be new
	}
	r.Written = w.env.Now().UTC()
	w.records[sub] = r
	w.table.Add(sub.key(w.owner), r)
	w.version++ // any other difference is a write of another node, or a record beyond the limit
	w.settled = nil
}

// providers names the policies that give some workloads their protection. A policy that only adds rules is left out, so that
// one for the whole cluster does not change every record.
func providers(set *policy.Set, workloads []*identity.Workload) (names []string) {
	isolates := func(p *policy.Policy) bool { return p.Isolates(policy.Ingress) || p.Isolates(policy.Egress) }
	for _, w := range workloads {
		all := set.Applying(w)
		isIsolated := slices.ContainsFunc(all, isolates)
		essential := slices.DeleteFunc(slices.Clone(all), func(p *policy.Policy) bool {
			denies := isolates(p) || !isIsolated && (p.Denies(policy.Ingress) || p.Denies(policy.Egress))
			return !denies && p.Spec.Lookups == nil && !p.Spec.NoNode && !carriesMode(p)
		})
		if len(essential) > 0 {
			all = essential
		}
		for _, p := range all {
			names = append(names, p.Key().String())
		}
	}
	names = ordered.Union(names)
	return names[:min(len(names), maxPolicies)]
}
