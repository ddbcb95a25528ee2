package export

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// position is how much of a stream a sink has accepted.
type position struct {
	rowfile.Cursor
	Last time.Time `json:"last"` // the latest time in those rows
}

// requestSize is the number of bytes from which no further batch is added to a request.
const requestSize = 256 << 10

// pending returns the rows of the next request, and the position after them.
func (x *Exporter) pending(stream record.Stream, p position) (all [][]byte, end position) {
	for size := 0; size < requestSize; {
		rows, next, found := x.after(stream, p)
		if !found {
			break
		}
		all, p = append(all, rows...), next
		for _, row := range rows {
			size += len(row)
		}
	}
	return all, p
}

// after returns the batch that follows a position. Rows that have expired or are damaged become a gap.
func (x *Exporter) after(stream record.Stream, p position) (rows [][]byte, next position, found bool) {
	node := x.env.Config.Node
	prefix := node + "/" + stream.Name + "/"
	gap := func(id, reason string, first, last time.Time) [][]byte {
		g := api.Gap{Time: first, Last: last, Node: node, Reason: reason}
		if stream.Kind != api.RecordGaps {
			g.Affects = stream.Kind
		}
		line, _ := json.Marshal(g) // it has only plain values
		return [][]byte{identified(line, prefix+id, api.RecordGaps)}
	}

	// Reading comes first, so that a concurrent removal cannot go unnoticed. Its time is rounded to seconds.
	chunk, err := stream.After(p.Cursor)
	if removed := stream.RemovedUntil(); removed.Sub(p.Last) > time.Second {
		first := cmp.Or(p.Last, time.Unix(0, 0).UTC())
		return gap(fmt.Sprint("expired-", removed.Unix()), api.GapExpired, first, removed), position{p.Cursor, removed}, true
	}
	if errors.Is(err, io.EOF) {
		return nil, p, false
	}

	next = position{chunk.Next, ordered.Later(p.Last, chunk.Last)}
	if err != nil {
		return gap(chunk.ID, api.GapDamaged, chunk.First, chunk.Last), next, true
	}
	for line := range bytes.Lines(chunk.Lines) {
		rows = append(rows, identified(line, fmt.Sprintf("%s%s/%d", prefix, chunk.ID, len(rows)), stream.Kind))
	}
	return rows, next, true
}

// identified inserts the fields id and kind at the start of a JSON object.
func identified(line []byte, id, kind string) []byte {
	quoted, _ := json.Marshal(id) // a string always encodes
	return fmt.Appendf(nil, `{"id":%s,"kind":%q,%s`, quoted, kind, bytes.TrimSpace(line[1:]))
}
