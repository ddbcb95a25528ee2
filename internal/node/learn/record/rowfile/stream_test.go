package rowfile

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	noon   = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	always = Span{Last: noon.AddDate(100, 0, 0)}
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// write appends a batch for each of some minutes after noon, with that number as its row.
func write(t testing.TB, s *Stream, minutes ...int) {
	t.Helper()
	for _, m := range minutes {
		at := noon.Add(time.Duration(m) * time.Minute)
		must(t, s.Append(at, func(yield func(any, Span) bool) { yield(m, Span{at, at}) }))
	}
}

// read returns the rows, with a question mark for damage.
func read(s *Stream, span Span) string {
	var r Reader
	defer r.Close()
	var rows []string
	for _, f := range s.Files(span) {
		for _, b := range r.Open(f) {
			text, err := r.Read(b)
			if err != nil {
				text = []byte("?")
			}
			rows = append(rows, strings.Fields(string(text))...)
		}
	}
	return strings.Join(rows, " ")
}

func reload(t testing.TB, s *Stream) (*Stream, Span) {
	t.Helper()
	s = New(s.dir, s.fileSize)
	torn, err := s.Load()
	must(t, err)
	return s, torn
}

// threeBatches returns a stream with one file, and the content of that.
func threeBatches(t testing.TB) (*Stream, []byte) {
	s := New(t.TempDir(), 1<<20)
	write(t, s, 1, 2, 3)
	data, err := os.ReadFile(s.files[0].path)
	must(t, err)
	return s, data
}

func TestDamageCostsOneBatch(t *testing.T) {
	s, data := threeBatches(t)
	for i := len(data) / 3; i < 2*len(data)/3; i++ {
		damaged := slices.Clone(data)
		damaged[i] ^= 0xff
		must(t, os.WriteFile(s.files[0].path, damaged, 0o600))
		next, _ := reload(t, s)
		if got := read(next, always); got != "1 ? 3" && got != "1 2 3" { // deflate has bits of padding
			t.Errorf("byte %d changed: rows %q", i, got)
		}
	}
}

func TestTornWriteLeavesPlainGzip(t *testing.T) {
	s, data := threeBatches(t)
	path := s.files[0].path
	for size := 2*len(data)/3 + 1; size < len(data); size++ {
		must(t, os.WriteFile(path, data[:size], 0o600))
		lost := noon.Add(3 * time.Minute)
		if _, torn := reload(t, s); !torn.Overlaps(Span{lost, lost}) {
			t.Errorf("%d bytes: the loss %v lacks the torn row", size, torn)
		}

		left, err := os.ReadFile(path)
		must(t, err)
		z, err := gzip.NewReader(bytes.NewReader(left))
		must(t, err)
		if text, err := io.ReadAll(z); err != nil || string(text) != "1\n2\n" {
			t.Errorf("%d bytes: gzip reads %q, %v", size, text, err)
		}
	}
}

func TestRemovedAndMissingFiles(t *testing.T) {
	s := New(t.TempDir(), 1<<20)
	write(t, s, 0, 60, 120, 180)
	if got := read(s, Span{noon.Add(time.Minute), noon.Add(time.Hour)}); got != "60" {
		t.Errorf("one hour has the rows %q", got)
	}

	must(t, s.RemoveBefore(noon.Add(time.Minute)))
	must(t, os.Remove(s.files[1].path))
	next, _ := reload(t, s)
	for _, s := range []*Stream{s, next} {
		if got := read(s, always); got != "60 ? 180" || !s.RemovedUntil().Equal(noon.Add(time.Second)) {
			t.Errorf("rows %q, removed until %v", got, s.RemovedUntil())
		}
	}

	must(t, next.RemoveBefore(always.Last))
	next, _ = reload(t, next)
	write(t, next, 240)
	if got := read(next, always); got != "240" || next.files[0].number != 5 {
		t.Errorf("after all expired: rows %q in file %d", got, next.files[0].number)
	}
}

// FuzzListBatches verifies that the batches of any content cover it exactly.
func FuzzListBatches(f *testing.F) {
	_, data := threeBatches(f)
	f.Add(data)
	f.Add([]byte(magic + magic))
	f.Fuzz(func(t *testing.T, data []byte) {
		end := int64(0)
		for _, b := range listBatches(bytes.NewReader(data), 0, int64(len(data)), always) {
			if b.offset != end || b.size <= 0 {
				t.Fatalf("batch %+v follows offset %d", b, end)
			}
			end += b.size
		}
		if end != int64(len(data)) {
			t.Errorf("the batches have %d of %d bytes", end, len(data))
		}
	})
}
