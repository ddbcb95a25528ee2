package record

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
)

// pageTime is the time after which a page ends early, so that a long search stays within the deadline between nodes.
const pageTime = 2 * time.Second

// scanner reads the files for one query.
type scanner struct {
	snapshot
	ctx      context.Context
	reader   rowfile.Reader
	deadline time.Time
	gaps     []api.Gap // the unwritten ones, and then the damage that it finds
}

// selection chooses the lines that are worth decoding, which costs ten times as much as decompressing them.
type selection struct {
	kind     string
	backward bool
	wanted   func(rowfile.Span) bool // is asked for each file and batch
	mayMatch func(text []byte) bool  // is asked for each batch and line; may be nil
}

// readPage returns a page of the matching rows, and the start of the next one.
func readPage[T any](s *scanner, filter *history.Filter, unwritten []T, span func(T) rowfile.Span, match func(*T) bool) ([]T, time.Time) {
	page := history.NewPage(filter.RecordQuery, func(row *T) time.Time { return span(*row).First })
	add := func(row T) {
		if match(&row) {
			page.Add(row)
		}
	}
	for _, row := range unwritten {
		add(row)
	}

	wanted := func(part rowfile.Span) bool {
		if !filter.Overlaps(part.First, part.Last) {
			return false
		}
		if time.Now().After(s.deadline) {
			page.EndBefore(part.First, part.Last)
		}
		return page.Overlaps(part.First, part.Last)
	}
	scan(s, selection{filter.Kind, filter.Newest, wanted, filter.MayMatch}, add)
	return page.Rows()
}

// scan passes the selected rows of the files to visit.
func scan[T any](s *scanner, sel selection, visit func(T)) {
	for _, f := range s.filesOf(sel) {
		if !sel.wanted(f.Span) {
			continue
		}
		batches := s.reader.Open(f.File)
		if sel.backward {
			slices.Reverse(batches)
		}
		for _, b := range batches {
			if s.ctx.Err() != nil {
				return
			}
			if sel.wanted(b.Span) && !scanBatch(&s.reader, b, sel, visit) {
				s.gaps = append(s.gaps, f.stream.gap(b.Span, api.GapDamaged))
			}
		}
	}
}

type streamFile struct {
	rowfile.File
	stream Stream
}

// filesOf returns the files of a kind in the order of a scan.
func (s *scanner) filesOf(sel selection) (out []streamFile) {
	for i, stream := range s.streams {
		if stream.Kind != sel.kind {
			continue
		}
		for _, f := range s.files[i] {
			out = append(out, streamFile{f, stream})
		}
	}
	slices.SortStableFunc(out, func(a, b streamFile) int {
		if sel.backward {
			return b.Last.Compare(a.Last)
		}
		return a.First.Compare(b.First)
	})
	return out
}

// scanBatch reports whether the batch is intact.
func scanBatch[T any](reader *rowfile.Reader, b rowfile.Batch, sel selection, visit func(T)) bool {
	text, err := reader.Read(b)
	if err != nil || (sel.mayMatch != nil && !sel.mayMatch(text)) {
		return err == nil
	}
	for line := range bytes.Lines(text) {
		if sel.mayMatch != nil && !sel.mayMatch(line) {
			continue
		}
		var row T
		if json.Unmarshal(line, &row) != nil {
			return false
		}
		visit(row)
	}
	return true
}
