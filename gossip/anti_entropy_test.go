package gossip

import (
	"strings"
	"testing"
)

// The key of the record that starts a message counts toward its size.
func TestWantedRecordsCountKeys(t *testing.T) {
	s := &State{replicated: &ReplicatedKeys{records: map[ID]Record{}}}
	var ids []ID
	for _, letter := range []string{"a", "b", "c", "d"} {
		id := ID{Class: "policy", Key: strings.Repeat(letter, 100)}
		s.replicated.records[id] = Record{Class: id.Class, Key: id.Key, Value: make([]byte, maxBatchBytes/2-99)}
		ids = append(ids, id)
	}
	if got := len(s.wantedRecords(ids)); got != len(ids) {
		t.Errorf("%d messages for %d records of which no two fit in one", got, len(ids))
	}
}
