package desired

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Unparsable is the error of a replicated policy that this release cannot parse, such as one with a newer field.
type Unparsable struct{ Err error }

func (e Unparsable) Error() string { return e.Err.Error() }

// Withheld is the error of a valid record that waits for an [Unparsable] one. Both must be applied again when that is
// replaced.
type Withheld struct{ For gossip.ID }

func (e Withheld) Error() string {
	return fmt.Sprintf("it waits for %s, which this node cannot read", e.For.Key)
}

// withhold reports and returns the valid records that may belong to the same change as an unparsable policy of their
// writer. Applying the rest of a rename would leave a service without its policy.
//
// Records do not name their change, so these are the policies and enforcing modes that its writer sent with it. A lower
// mode and the emergency switch never wait, and neither does a new node, which has no earlier state to keep.
func (st *State) withhold(valid []gossip.Record, unparsable map[string]gossip.ID, report func(gossip.Record, error)) map[gossip.ID]bool {
	if len(unparsable) == 0 || st.Snapshot().Generation == 0 {
		return nil
	}
	withheld := map[gossip.ID]bool{}
	for _, rec := range valid {
		cause, found := unparsable[rec.Node]
		if !found {
			continue
		}
		mayWait := rec.Class == ClassPolicy || enforces(rec)
		if mayWait && !st.agrees(rec) {
			withheld[rec.ID()] = true
			report(rec, Withheld{cause})
		}
	}
	return withheld
}

// enforces reports whether a record puts a service into mode enforce.
func enforces(rec gossip.Record) bool {
	if rec.Class != ClassMode || decidesSwitch(rec) {
		return false
	}
	mode, err := modeOfRecord(rec)
	return err == nil && mode != nil && *mode == policy.Enforce
}
