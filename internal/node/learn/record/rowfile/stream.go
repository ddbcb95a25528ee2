// Package rowfile stores rows as compressed JSON lines, which zcat, DuckDB and ClickHouse read as they are.
//
// A [Stream] is a folder of numbered files that only grow. Each write adds batches, which are gzip members whose header
// states their size and period. A [Reader] therefore skips other periods without decompressing them, and damage costs
// only the batch that it hits. Parquet needs far more memory to write and loses a whole file to a torn write; zstd saves
// little.
package rowfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/files/logfile"
)

// A file is named NUMBER-TIME.jsonl.gz, by the time of its first write. The newest removed file leaves an empty
// NUMBER-TIME.removed, by the time of its last row.
const (
	dataSuffix    = ".jsonl.gz"
	removedSuffix = ".removed"
	timeLayout    = "20060102T150405Z"
)

// FilePeriod is how long a file receives rows. A row should not begin longer than that before it is written.
const FilePeriod = time.Hour

// File describes a file at one moment. Later writes do not change the bytes that it covers.
type File struct {
	Span
	path    string
	number  uint64
	created time.Time
	size    int64
}

// Stream is a sequence of rows. One goroutine at a time may change it, while any number read it.
type Stream struct {
	dir      string
	fileSize int64 // bytes after which a new file begins
	writable bool  // this process has created the newest file, and no write to it has failed

	mu      sync.Mutex
	files   []File // by number
	removed File   // the marker; its number is 0 if there is none
}

// New returns a stream that is empty until it is loaded.
func New(dir string, fileSize int64) *Stream { return &Stream{dir: dir, fileSize: fileSize} }

// Load reads the list of files. It cuts off a torn write, which would make other programs refuse the file, and returns
// the span that this may have lost.
func (s *Stream) Load() (torn Span, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Span{}, err
	}

	var files []File
	var removed File
	var last Batch
	for _, entry := range entries {
		if marker, ok := s.parseName(entry.Name(), removedSuffix); ok {
			removed = marker
		}
		f, ok := s.parseName(entry.Name(), dataSuffix)
		if info, err := entry.Info(); ok && err == nil && info.Mode().IsRegular() {
			f.size = info.Size()
			last = f.measure(info.ModTime())
			files = append(files, f)
		}
	}

	if last.damaged {
		f := &files[len(files)-1]
		if f.cut(last.offset) == nil {
			torn = last.Span
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files, s.removed = files, removed
	return torn, nil
}

// measure sets the span of a file, and returns its last batch.
func (f *File) measure(modified time.Time) (last Batch) {
	// This is all that is known about a damaged part.
	f.Span = Span{f.created.Add(-FilePeriod), f.created.Add(FilePeriod)}
	if modified.After(f.created) && modified.Before(f.Last) {
		f.Last = modified.UTC()
	}

	var r Reader
	defer r.Close()
	var span Span
	for _, last = range r.Open(*f) {
		span = span.union(last.Span)
	}
	f.Span = span
	if r.file == nil {
		return Batch{} // it cannot be opened, which is no reason to cut it
	}
	return last
}

// cut shortens a file. An empty one is not valid gzip, so it is removed, and reads as damaged from then on.
func (f *File) cut(size int64) error {
	f.size = size
	if size == 0 {
		return os.Remove(f.path)
	}
	return os.Truncate(f.path, size)
}

func (s *Stream) file(number uint64, at time.Time, suffix string) File {
	name := fmt.Sprintf("%08d-%s%s", number, at.UTC().Format(timeLayout), suffix)
	return File{path: filepath.Join(s.dir, name), number: number, created: at.UTC().Truncate(time.Second)}
}

func (s *Stream) parseName(name, suffix string) (File, bool) {
	digits, date, _ := strings.Cut(strings.TrimSuffix(name, suffix), "-")
	number, _ := strconv.ParseUint(digits, 10, 64)
	at, _ := time.Parse(timeLayout, date)
	f := s.file(number, at, suffix)
	return f, filepath.Base(f.path) == name
}

// Append writes rows and waits for the disk. Their times count in whole milliseconds. After an error none is stored.
func (s *Stream) Append(now time.Time, rows iter.Seq2[any, Span]) error {
	var e encoder
	var all Span
	lines := json.NewEncoder(&e)
	for row, span := range rows {
		if err := lines.Encode(row); err != nil {
			return err
		}
		e.span, all = e.span.union(span), all.union(span)
		if e.text >= batchText {
			e.finish()
		}
	}
	e.finish()
	if e.out.Len() == 0 {
		return nil
	}

	f := s.target(now)
	err := f.append(e.out.Bytes())
	s.writable = err == nil
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if f.size == 0 {
		s.files = append(s.files, File{})
	}
	f.size += int64(e.out.Len())
	f.Span = f.union(all)
	s.files[len(s.files)-1] = f
	return nil
}

// target returns the file for the next write. A process never continues the file of another, so a position names the
// same row even after a backup was restored.
func (s *Stream) target(now time.Time) File {
	if len(s.files) == 0 {
		return s.file(s.removed.number+1, now, dataSuffix)
	}
	f := s.files[len(s.files)-1]
	if s.writable && f.size < s.fileSize && now.Truncate(FilePeriod).Equal(f.created.Truncate(FilePeriod)) {
		if info, err := os.Stat(f.path); err == nil && info.Size() == f.size {
			return f
		}
	}
	return s.file(f.number+1, now, dataSuffix)
}

func (f File) append(data []byte) error {
	if err := os.MkdirAll(filepath.Dir(f.path), 0o700); err != nil {
		return err
	}
	w, err := os.OpenFile(f.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(logfile.Append(w, f.size, data), w.Sync(), w.Close()); err != nil {
		return errors.Join(err, f.cut(f.size))
	}
	return nil
}

// Files returns the files that overlap a span, in the order of writing. A file that is missing from the sequence is
// included, and reads as damaged.
func (s *Stream) Files(span Span) (out []File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.removed
	for _, f := range s.files {
		hole := Span{previous.created, f.created.Add(time.Second)}
		if f.number > previous.number+1 && hole.Overlaps(span) {
			out = append(out, File{Span: hole})
		}
		if f.Overlaps(span) {
			out = append(out, f)
		}
		previous = f
	}
	return out
}

// Size returns the bytes of all files.
func (s *Stream) Size() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		bytes += f.size
	}
	return bytes
}

// RemovedUntil returns the time up to which rows were removed, or zero.
func (s *Stream) RemovedUntil() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.removed.created
}

// RemoveBefore removes the oldest files as long as all their rows end before a time.
func (s *Stream) RemoveBefore(t time.Time) error {
	for len(s.files) > 0 && s.files[0].Last.Before(t) {
		if err := s.RemoveOldest(); err != nil {
			return err
		}
	}
	return nil
}

// RemoveOldest removes the oldest file of a stream that is not empty.
func (s *Stream) RemoveOldest() error {
	f := s.files[0]
	if err := os.Remove(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	// Without the marker, the next process would report the file as missing instead of expired.
	marker := s.file(f.number, f.Last.Add(time.Second), removedSuffix)
	if os.Rename(s.removed.path, marker.path) != nil {
		_ = os.WriteFile(marker.path, nil, 0o600)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.files, s.removed = slices.Delete(s.files, 0, 1), marker
	return nil
}
