package desired

import (
	"encoding/json"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// ClassNumber is the class of the replicated keys that give a change the same number on every node. Its writer takes the
// next number that no node has used, and sends it with the change. Numbers that others have used for changes of their own
// are missing from a node's policy history.
//
// Changes that are written concurrently get the same number, so a node lists the other one under the next. It then
// announces that, and the following change has one number again. Earlier releases replicate these keys and ignore them.
const ClassNumber = "number"

var (
	latestID = gossip.ID{Class: ClassNumber, Key: "latest"} // the latest replicated change
	takenID  = gossip.ID{Class: ClassNumber, Key: "taken"}  // a higher number that some node has used
)

// maxNumber limits the numbers that are accepted from other nodes.
const maxNumber = policyhistory.FirstObjectChange / 2

// numbering is the value of a key of ClassNumber.
type numbering struct {
	Number   uint64 `json:"number"`
	Previous uint64 `json:"previous,omitempty"` // the replicated change before it
}

// numberingOf returns zero for an invalid record.
func numberingOf(rec gossip.Record) (n numbering) {
	if json.Unmarshal(rec.Value, &n) != nil || n.Number > maxNumber {
		return numbering{}
	}
	return n
}

func (st *State) numbering(id gossip.ID) numbering {
	rec, _ := st.replicated().get(id)
	return numberingOf(rec)
}

// highestNumber returns the highest number that the cluster is known to have used.
func (st *State) highestNumber() uint64 {
	return max(st.numbering(latestID).Number, st.numbering(takenID).Number)
}

// assignNumber numbers the generation of a plan.
func (st *State) assignNumber(p *Plan, g *policyhistory.Generation) {
	own := st.Snapshot().Generation
	latest := st.numbering(latestID)
	if i := slices.IndexFunc(p.Records, func(rec gossip.Record) bool { return rec.ID() == latestID }); i >= 0 {
		latest = numberingOf(p.Records[i]) // the cluster may be further already
	}

	switch {
	case p.Remote && latest.Number > own:
		g.Number = latest.Number
		if latest.Previous > own {
			g.Combines = latest.Number - own
		}
	case p.Remote && !slices.ContainsFunc(p.Records, isSwitchRecord): // concurrent, or written by an earlier release
		g.Number = own + 1
	case p.Cause == CauseFiles: // all hosts may get the same files, which should not take a number for each
		g.Number = max(own, latest.Number) + 1
	default: // also for the emergency switch of another node, which arrives before its number
		g.Number = max(own, st.highestNumber()) + 1
	}
}

func isSwitchRecord(rec gossip.Record) bool { return rec.ID() == SwitchID }

func isNumberRecord(rec gossip.Record) bool { return rec.Class == ClassNumber }

// draftNumber returns the record of a key of ClassNumber, or nothing on a single node. A change must not fail for lack of it.
func (st *State) draftNumber(id gossip.ID, n numbering) []gossip.Record {
	keys := st.replicated().keys
	if keys == nil {
		return nil
	}
	value, _ := json.Marshal(n) // numbers always encode
	rec, err := keys.Draft(id.Class, id.Key, value)
	if err != nil {
		return nil
	}
	return []gossip.Record{rec}
}

// draftLatest returns the record with the number of a change that this node replicates.
func (st *State) draftLatest(p *Plan) []gossip.Record {
	g := p.Change.Generation
	if g == nil || p.Remote || len(p.Records) == 0 {
		return nil
	}
	return st.draftNumber(latestID, numbering{Number: g.Number, Previous: st.numbering(latestID).Number})
}

// AnnounceNumber keeps other nodes from using the numbers of this node's generations.
func (st *State) AnnounceNumber() { st.announceNumber(st.Snapshot().Generation) }

func (st *State) announceNumber(n uint64) {
	if n <= st.highestNumber() || n > maxNumber {
		return
	}
	if list := st.draftNumber(takenID, numbering{Number: n}); list != nil {
		st.hooks.Replicator.Publish(list)
	}
}
