package export

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// markKind is the kind of a mark, and the key of the last one among the positions.
const markKind = "exported"

// mark is a row which states that the receiver has the history up to a time. Without it, a reader of the store could
// not tell a node that made no call from one whose calls were never delivered.
type mark struct {
	Time   time.Time `json:"time"`
	Node   string    `json:"node"`
	Born   int64     `json:"born"`             // record.Progress.Born, in Unix milliseconds
	Status string    `json:"status,omitempty"` // "stopped" for the last one of a daemon

	// Previous is the time of the preceding mark, in Unix milliseconds. A store that lacks that one has lost rows.
	Previous int64 `json:"previous"`
}

// sendMarks reports a progress whose rows are all delivered. The first call also marks the start of the history.
func (s *sender) sendMarks(ctx context.Context, p record.Progress) error {
	previous := s.positions[markKind].Last
	if s.otlp || s.env.Config.History.Store == "" || p.Written.IsZero() || p.Written.Equal(previous) && !p.Stopped {
		return nil
	}

	var rows [][]byte
	add := func(at time.Time, status string) {
		m := mark{at, s.env.Config.Node, p.Born.UnixMilli(), status, ordered.Later(previous, p.Began).UnixMilli()}
		line, _ := json.Marshal(m) // it has only plain values

		// The store keeps one row for each ID, and two marks of the same time can cover different periods.
		id := fmt.Sprintf("%s/%s/%d-%d-%d%s", m.Node, markKind, m.Born, m.Previous, at.UnixMilli(), status)
		rows = append(rows, identified(line, id, markKind))
	}
	if previous.Before(p.Began) {
		add(p.Began, "")
	}
	if p.Stopped {
		add(p.Written, "stopped")
	} else {
		add(p.Written, "")
	}

	// A receiver other than the store need not know this kind.
	if err := s.send(ctx, markKind, rows); err != nil && !errors.Is(err, sink.ErrRejected) {
		return err
	}
	s.positions[markKind] = position{Last: p.Written}
	s.store()
	return nil
}
