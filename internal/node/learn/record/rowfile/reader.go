package rowfile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"io"
	"os"
)

// Reader reads one file at a time, and reuses its memory. The zero value is ready for use.
type Reader struct {
	file *os.File // nil if it could not be opened
	in   bufio.Reader
	zip  gzip.Reader
	text bytes.Buffer
}

// Open closes the previous file and lists the batches of f. An unreadable or empty file has one damaged batch.
func (r *Reader) Open(f File) []Batch {
	r.Close()
	r.file, _ = os.Open(f.path)
	if r.file == nil || f.size == 0 {
		return []Batch{{Span: f.Span, size: f.size, damaged: true}}
	}
	return listBatches(r.file, 0, f.size, f.Span)
}

// Read returns the lines of a batch of the open file, or ErrDamaged. They are valid until the next call.
func (r *Reader) Read(b Batch) ([]byte, error) {
	if b.damaged {
		return nil, ErrDamaged
	}
	r.in.Reset(io.NewSectionReader(r.file, b.offset, b.size))
	if err := r.zip.Reset(&r.in); err != nil {
		return nil, ErrDamaged
	}
	r.text.Reset()
	if n, err := r.text.ReadFrom(io.LimitReader(&r.zip, maxText)); err != nil || n == maxText {
		return nil, ErrDamaged
	}
	return r.text.Bytes(), nil
}

// Close closes the open file, if there is one.
func (r *Reader) Close() {
	if r.file != nil {
		_ = r.file.Close() // it was only read
		r.file = nil
	}
}
