package rowfile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"time"
)

// A batch is a gzip member (RFC 1952) whose header has the extra field "BH". That field holds, in little-endian order,
// the size of the member (4 bytes), its span in Unix milliseconds (8 and 8), and the CRC-32 of these (4).
const (
	magic      = "\x1f\x8b\x08\x04\x00\x00\x00\x00\x02\xff\x1c\x00BH\x18\x00"
	fieldSize  = 24
	headerSize = len(magic) + fieldSize
)

const (
	// batchText is the number of uncompressed bytes after which a new batch begins. A reader holds one batch in memory.
	batchText = 256 << 10
	// maxText limits the uncompressed bytes that are read from one batch. It is far above the largest row.
	maxText = 32 << 20
)

// ErrDamaged means that a batch cannot be read.
var ErrDamaged = errors.New("damaged batch")

// Span is a period that includes both ends.
type Span struct{ First, Last time.Time }

// Overlaps reports whether two spans have a time in common.
func (s Span) Overlaps(o Span) bool { return !s.First.After(o.Last) && !o.First.After(s.Last) }

// union returns the span that includes both. The receiver may be zero.
func (s Span) union(o Span) Span {
	if s.Last.IsZero() || o.First.Before(s.First) {
		s.First = o.First
	}
	if o.Last.After(s.Last) {
		s.Last = o.Last
	}
	return s
}

// Batch is a part of a file, with the span of its rows.
type Batch struct {
	Span
	offset, size int64
	damaged      bool // it has no valid header, and Span is that of its file
}

// encoder compresses lines into batches.
type encoder struct {
	out   bytes.Buffer
	zip   *gzip.Writer
	start int  // of the current batch in out
	text  int  // its uncompressed bytes
	span  Span // of its rows
}

// Write adds text to the current batch.
func (e *encoder) Write(text []byte) (int, error) {
	if e.zip == nil {
		e.zip, _ = gzip.NewWriterLevel(&e.out, gzip.BestCompression) // the level is valid
	}
	if e.text == 0 {
		e.zip.Reset(&e.out)
		e.zip.Extra = append([]byte(magic[len(magic)-4:]), make([]byte, fieldSize)...)
	}
	e.text += len(text)
	return e.zip.Write(text)
}

// finish ends the current batch, if there is one.
func (e *encoder) finish() {
	if e.text == 0 {
		return
	}
	_ = e.zip.Close() // it writes to memory

	member := e.out.Bytes()[e.start:]
	field := member[len(magic):headerSize]
	binary.LittleEndian.PutUint32(field, uint32(len(member)))
	binary.LittleEndian.PutUint64(field[4:], uint64(e.span.First.UnixMilli()))
	binary.LittleEndian.PutUint64(field[12:], uint64(e.span.Last.UnixMilli()))
	binary.LittleEndian.PutUint32(field[20:], crc32.ChecksumIEEE(field[:20]))
	e.start, e.text, e.span = e.out.Len(), 0, Span{}
}

// readHeader returns the batch at an offset, or false if no whole batch begins there.
func readHeader(r io.ReaderAt, offset, end int64) (Batch, bool) {
	var header [headerSize]byte
	if _, err := r.ReadAt(header[:], offset); err != nil || string(header[:len(magic)]) != magic {
		return Batch{}, false
	}
	field := header[len(magic):]
	timeAt := func(i int) time.Time { return time.UnixMilli(int64(binary.LittleEndian.Uint64(field[i:]))).UTC() }
	b := Batch{Span: Span{timeAt(4), timeAt(12)}, offset: offset, size: int64(binary.LittleEndian.Uint32(field))}
	intact := binary.LittleEndian.Uint32(field[20:]) == crc32.ChecksumIEEE(field[:20])
	return b, intact && b.size > int64(headerSize) && offset+b.size <= end
}

// nextHeader returns the offset of the first possible header after offset, or end.
func nextHeader(r io.ReaderAt, offset, end int64) int64 {
	window := make([]byte, 32<<10)
	for offset++; offset < end; offset += int64(len(window) - len(magic)) {
		n, _ := r.ReadAt(window, offset) // an unreadable part has no header
		if i := bytes.Index(window[:n], []byte(magic)); i >= 0 {
			return min(offset+int64(i), end)
		}
	}
	return end
}

// listBatches returns the batches between two offsets. Damaged parts get the span unknown.
func listBatches(r io.ReaderAt, offset, end int64, unknown Span) (out []Batch) {
	for offset < end {
		b, ok := readHeader(r, offset, end)
		if !ok {
			b = Batch{Span: unknown, offset: offset, size: nextHeader(r, offset, end) - offset, damaged: true}
		}
		out = append(out, b)
		offset += b.size
	}
	return out
}
