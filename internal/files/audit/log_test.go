package audit

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// write fills a log whose files hold three lines each, four files at most, and gives its newest line.
func write(t *testing.T, path string, lines int) (*Log, []byte) {
	l := &Log{path: path, max: 700, keep: 3}
	l.start(nil)
	var line []byte
	for i := range lines {
		line = l.Next(api.AuditEntry{Node: "n", Who: "alice", Action: "mode", Message: fmt.Sprintf(`says ,"hash":" %d`, i+1)})
		l.Add(line)
		if err := l.Failed(); err != nil {
			t.Fatal(err)
		}
	}
	return l, line
}

// TestVerify: whatever is done to the files, the first line that it hit is named.
func TestVerify(t *testing.T) {
	edit := func(file string, f func(lines [][]byte) [][]byte) func(string) error {
		return func(path string) error {
			text, err := os.ReadFile(path + file)
			if err != nil {
				return err
			}
			lines := bytes.SplitAfter(text, []byte("\n"))
			return os.WriteFile(path+file, bytes.Join(f(lines[:len(lines)-1]), nil), 0o600)
		}
	}
	for name, tc := range map[string]struct {
		lines int
		do    func(path string) error
		want  string
	}{
		"empty":   {0, nil, "0-0 "},
		"one":     {1, nil, "1-1 "},
		"rotated": {20, nil, "10-20 "},
		"a word":  {5, edit(".1", func(l [][]byte) [][]byte { l[1] = bytes.Replace(l[1], []byte("alice"), []byte("mally"), 1); return l }), "1-5 line 2 was changed"},
		"a word, with a new hash": {5, edit(".1", func(l [][]byte) [][]byte {
			body := bytes.Replace(l[1][:bytes.LastIndex(l[1], []byte(hashField))], []byte("alice"), []byte("mally"), 1)
			l[1] = []byte(string(body) + hashField + sum(body) + "\"}\n")
			return l
		}), "1-5 line 2 was changed"},
		"a line gone":          {5, edit(".1", func(l [][]byte) [][]byte { return append(l[:1], l[2:]...) }), "1-5 line 2 is missing"},
		"the first line gone":  {20, edit(".3", func(l [][]byte) [][]byte { return l[1:] }), "10-20 line 10 is missing"},
		"the last line gone":   {20, edit("", func(l [][]byte) [][]byte { return l[:len(l)-1] }), "10-20 line 20 is missing"},
		"a line twice":         {5, edit("", func(l [][]byte) [][]byte { return append(l, l[0]) }), "1-5 line 5 was changed"},
		"no end":               {5, edit("", func(l [][]byte) [][]byte { l[1] = l[1][:9]; return l }), "1-5 line 5 was changed"},
		"the oldest file gone": {20, func(path string) error { return os.Remove(path + ".3") }, "10-20 line 10 is missing"},
		"the newest file gone": {20, os.Remove, "10-20 line 19 is missing"},
		"all gone":             {2, os.Remove, "1-2 line 1 is missing"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "audit.jsonl")
			l, _ := write(t, path, tc.lines)
			if tc.do != nil {
				if err := tc.do(path); err != nil {
					t.Fatal(err)
				}
			}
			r, err := l.Verify()
			if got := fmt.Sprintf("%d-%d %s", r.First, r.Last, r.Fault); got != tc.want || err != nil {
				files, _ := filepath.Glob(path + "*")
				t.Errorf("got %q, %v; want %q\n%v", got, err, tc.want, files)
			}
		})
	}
}

// TestCrash: the newest line, which the store has, is in the file after the next start, whole and once.
func TestCrash(t *testing.T) {
	for _, left := range []int{0, 1, 100} { // bytes of the line that reached the file
		path := filepath.Join(t.TempDir(), "audit.jsonl")
		_, line := write(t, path, 2)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, int64(len(text)-len(line)+left)); err != nil {
			t.Fatal(err)
		}
		l := Open(path, line)
		if r, err := l.Verify(); err != nil || r.Fault != "" || r.Last != 2 {
			t.Errorf("%d bytes left: %+v, %v", left, r, err)
		}
		l.Add(l.Next(api.AuditEntry{Action: "apply"}))
		list, err := l.Entries(2)
		if err != nil || len(list) != 2 || list[0].Line != 2 || list[1].Action != "apply" {
			t.Errorf("%+v, %v", list, err)
		}
	}
}

// TestNoRoom: lines that the disk does not take are written when it does again.
func TestNoRoom(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	l := Open(filepath.Join(dir, "audit.jsonl"), nil)
	l.Add(l.Next(api.AuditEntry{}))
	if err := l.Failed(); err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l.Add(l.Next(api.AuditEntry{}))
	if r, err := l.Verify(); err != nil || l.Failed() != nil || r.Fault != "" || r.First != 1 || r.Last != 2 {
		t.Errorf("%+v, %v, %v", r, err, l.Failed())
	}
}
