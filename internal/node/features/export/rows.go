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

	Owed json.RawMessage `json:"owed,omitempty"` // a gap for refused rows, which is not delivered yet
}

// requestSize is the number of bytes from which no further batch is added to a request.
const requestSize = 256 << 10

// batch has consecutive rows of a stream.
type batch struct {
	rowfile.Span
	rows [][]byte
	end  position

	// isGap is set if its only row stands for lost ones. That goes to the stream of gaps, because its present time would make
	// the backlog of this stream too old for a receiver such as Loki.
	isGap bool
}

// pending returns the rows of the next request. They are from one file, so old rows are refused without recent ones.
func (x *Exporter) pending(stream record.Stream, p position) batch {
	all := x.after(stream, p)
	for size, last := 0, all; len(last.rows) > 0 && !all.isGap; {
		for _, row := range last.rows {
			size += len(row)
		}
		if size >= requestSize {
			break
		}
		last = x.after(stream, all.end)
		if len(last.rows) == 0 || last.isGap || last.end.File != all.end.File {
			break
		}
		all.First, all.Last = ordered.Earlier(all.First, last.First), ordered.Later(all.Last, last.Last)
		all.rows, all.end = append(all.rows, last.rows...), last.end
	}
	return all
}

// after returns the stored batch that follows a position, if any. Rows that have expired or are damaged become a gap.
func (x *Exporter) after(stream record.Stream, p position) batch {
	// Reading comes first, so that a concurrent removal cannot go unnoticed. Its time is rounded to seconds.
	chunk, err := stream.After(p.Cursor)
	if removed := stream.RemovedUntil(); removed.Sub(p.Last) > time.Second {
		g := api.Gap{Time: cmp.Or(p.Last, time.Unix(0, 0).UTC()), Last: removed, Reason: api.GapExpired}
		row := x.gapRow(stream, fmt.Sprint("expired-", removed.Unix()), g)
		return batch{rowfile.Span{First: g.Time, Last: g.Last}, [][]byte{row}, position{Cursor: p.Cursor, Last: removed}, true}
	}
	if errors.Is(err, io.EOF) {
		return batch{end: p}
	}

	b := batch{Span: chunk.Span, end: position{Cursor: chunk.Next, Last: ordered.Later(p.Last, chunk.Last)}}
	if err != nil {
		b.rows = [][]byte{x.gapRow(stream, chunk.ID, api.Gap{Time: chunk.First, Last: chunk.Last, Reason: api.GapDamaged})}
		b.isGap = true
		return b
	}
	for line := range bytes.Lines(chunk.Lines) {
		b.rows = append(b.rows, identified(line, fmt.Sprintf("%s/%s/%s/%d", x.env.Config.Node, stream.Name, chunk.ID, len(b.rows)), stream.Kind))
	}
	return b
}

// gapRow returns the row of a gap in a stream.
func (x *Exporter) gapRow(stream record.Stream, id string, g api.Gap) []byte {
	g.Node = x.env.Config.Node
	if stream.Kind != api.RecordGaps {
		g.Affects = stream.Kind
	}
	line, _ := json.Marshal(g) // it has only plain values
	return identified(line, g.Node+"/"+stream.Name+"/"+id, api.RecordGaps)
}

// identified inserts the fields id and kind at the start of a JSON object.
func identified(line []byte, id, kind string) []byte {
	quoted, _ := json.Marshal(id) // a string always encodes
	return fmt.Appendf(nil, `{"id":%s,"kind":%q,%s`, quoted, kind, bytes.TrimSpace(line[1:]))
}
