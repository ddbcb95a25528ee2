package netsetup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Whether a service may run programs that were not in its image is one entry among the changes of its profile. Nodes
// merge those by union, so the entry is never removed: a later one supersedes it.

// programsPrefix begins such an entry. It sorts before all signatures, so that no limit of a sorted list drops the entry.
const programsPrefix = "!programs "

// programsDecision is a decoded entry.
type programsDecision struct {
	time     int64 // in Unix milliseconds
	accepted bool
	change   string // the ID of the change whose undo withdraws it; may be empty
}

// entry encodes a decision. A later one sorts after an earlier one.
func (d programsDecision) entry() string {
	return fmt.Sprintf("%s%015d %t %q", programsPrefix, d.time, d.accepted, d.change)
}

func isProgramsEntry(change string) bool { return strings.HasPrefix(change, programsPrefix) }

// programs returns the decision of a profile, which may be nil. It is zero if there is none.
func (p *Profile) programs() (d programsDecision) {
	if p == nil {
		return d
	}
	if i := slices.IndexFunc(p.Changes, isProgramsEntry); i >= 0 {
		_, _ = fmt.Sscanf(p.Changes[i], programsPrefix+"%d %t %q", &d.time, &d.accepted, &d.change) // a damaged one accepts nothing
	}
	return d
}

// WithoutSuperseded removes all decisions about programs but the latest from sorted changes, in place.
func WithoutSuperseded(changes []string) []string {
	latest := ""
	for _, change := range changes {
		if isProgramsEntry(change) {
			latest = change
		}
	}
	return slices.DeleteFunc(changes, func(change string) bool { return isProgramsEntry(change) && change != latest })
}

// AcceptsPrograms reports whether a user has accepted that a service runs programs that were not in its image.
func (b *Baseline) AcceptsPrograms(service identity.Service) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.profiles[service.String()].programs().accepted
}

// DecidePrograms accepts such programs for a service, or revokes that. change is the ID of the change that accepts them,
// or empty. An earlier acceptance stays, so that it outlasts the undo of this change.
func (b *Baseline) DecidePrograms(service string, accept bool, change string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.profileLocked(service)
	if current := p.programs(); !accept || !current.accepted {
		next := programsDecision{max(b.now().UnixMilli(), current.time+1), accept, change}
		b.addLocked(p, []string{next.entry()}, true)
	}
}

// WithdrawPrograms revokes the acceptances of a reverted change. Every node computes the same entry, which a later
// decision of a user supersedes.
func (b *Baseline) WithdrawPrograms(change string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for service, p := range b.profiles {
		if d := p.programs(); d.accepted && change != "" && d.change == change {
			b.addLocked(b.profileLocked(service), []string{programsDecision{time: d.time + 1}.entry()}, true)
		}
	}
}
