package rowfile

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
)

// Cursor is a position between two batches of a stream, which stays valid across restarts. The zero value is the start.
type Cursor struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
}

// Chunk is the content of one batch.
type Chunk struct {
	Span
	ID    string // unique in its stream; with the number of a line, it identifies a row
	Lines []byte
	Next  Cursor
}

// After returns the first batch after a cursor that is still stored, or io.EOF. With ErrDamaged, only Lines is missing.
func (s *Stream) After(c Cursor) (Chunk, error) {
	f, offset, found := s.locate(c)
	if !found {
		return Chunk{}, io.EOF
	}

	var r Reader
	defer r.Close()
	batches := r.Open(f)
	b := batches[slices.IndexFunc(batches, func(b Batch) bool { return b.offset+b.size > offset })]
	lines, err := r.Read(b)
	return Chunk{
		Span:  b.Span,
		ID:    fmt.Sprintf("%d-%d-%d", f.created.Unix(), f.number, b.offset),
		Lines: lines,
		Next:  Cursor{filepath.Base(f.path), b.offset + b.size},
	}, err
}

// locate returns the first file with bytes after a cursor. If the cursor's file is gone, it has expired or the folder was
// replaced, so the stream is read from its start.
func (s *Stream) locate(c Cursor) (f File, offset int64, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.files, func(f File) bool { return filepath.Base(f.path) == c.File })
	if i >= 0 {
		offset = max(c.Offset, 0)
	}
	for _, f := range s.files[max(i, 0):] {
		if offset < f.size {
			return f, offset, true
		}
		offset = 0
	}
	return File{}, 0, false
}
