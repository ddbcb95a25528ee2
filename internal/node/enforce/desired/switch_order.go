package desired

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// SwitchRecord returns the record of a use of the switch at an earlier time. It loses against every later use in the
// cluster. sw is nil for a lift.
func SwitchRecord(node string, at time.Time, sw *state.Switch) gossip.Record {
	return gossip.Record{Class: SwitchID.Class, Key: SwitchID.Key, Node: node, Time: timestampOf(at), Value: encodeSwitch(sw)}
}

// timestampOf returns the earliest timestamp of a time.
func timestampOf(at time.Time) gossip.Timestamp {
	const counterBits = 16 // of a gossip.Timestamp
	return gossip.Timestamp(at.UnixMilli()) << counterBits
}
