// Package audit stores the audit log as hash-chained JSON lines in rotated files. A caller that also stores the newest
// line elsewhere can detect that any line was changed or removed.
package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/logfile"
)

const (
	maxFile    = 16 << 20 // bytes at which a file is rotated
	maxWaiting = 16 << 20 // bytes of lines that wait for disk space; the oldest are dropped first
	oldFiles   = 9        // the number of rotated files that are kept; PATH.1 is the newest
)

// Log consists of the files PATH, PATH.1 and so on. It is not safe for concurrent use.
type Log struct {
	path    string
	max     int64
	keep    int
	last    api.AuditEntry // the position of the newest line in the chain
	next    api.AuditEntry // that of the line that Next returned last
	waiting []byte         // lines that could not be written yet
	failed  error
}

// Open continues a log. newest is the caller's copy of the newest line, or nil if there is none. If a crash prevented
// that line from being written, Open appends it.
func Open(path string, newest []byte) *Log {
	l := &Log{path: path, max: maxFile, keep: oldFiles}
	l.start(newest)
	return l
}

func (l *Log) start(newest []byte) {
	var written api.AuditEntry
	written, l.failed = l.newest()
	if json.Unmarshal(newest, &l.last) != nil { // the caller has no copy
		l.last = written
	} else if written.Line+1 == l.last.Line && written.Hash == l.last.Previous {
		l.failed = l.write(newest) // the caller's line directly follows the last one in the file, so it was never written
	}
}

// Failed returns the error that currently prevents writing, or nil.
func (l *Log) Failed() error { return l.failed }

// newest reads the last complete line, and removes a partial line that a crash left after it.
func (l *Log) newest() (e api.AuditEntry, err error) {
	for _, path := range []string{l.path, l.old(1)} {
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return e, err
		}
		end := bytes.LastIndexByte(text, '\n') + 1
		if end < len(text) {
			if err := os.Truncate(path, int64(end)); err != nil {
				return e, err
			}
		}
		if end > 0 {
			line := text[bytes.LastIndexByte(text[:end-1], '\n')+1 : end]
			_ = json.Unmarshal(line, &e) // a corrupt line does not continue the chain, and Verify reports it
			return e, nil
		}
	}
	return e, nil
}

func (l *Log) old(n int) string { return logfile.Name(l.path, n) }

// Next returns the line that follows the newest one. It becomes part of the log when it is passed to Add. If the
// current file is full, Next rotates the files first, because the line records the oldest line that is kept.
func (l *Log) Next(e api.AuditEntry) []byte {
	e.Line = l.last.Line + 1
	e.Previous = l.last.Hash
	e.First = max(l.last.First, 1)
	e.Hash = ""
	if info, err := os.Stat(l.path); err == nil && info.Size() >= l.max {
		// Keep one extra file until Add has written the line that records its removal. If rotation fails, the
		// current file keeps growing.
		_ = logfile.Rotate(l.path, l.keep+1)
		if oldest, err := firstLine(l.old(l.keep)); err == nil {
			e.First = oldest
		}
	}
	line, _ := json.Marshal(e) // strings and numbers always encode
	// The line ends with the empty hash field. Replace that by the hash of everything before it.
	body := bytes.TrimSuffix(line, []byte(hashField+`"}`))
	l.next = api.AuditEntry{Line: e.Line, First: e.First, Hash: sum(body)}
	return append(body, hashField+l.next.Hash+"\"}\n"...)
}

// Add writes the line that Next returned last. If the disk is full, the line is buffered and written with the next one.
func (l *Log) Add(line []byte) {
	l.last = l.next
	l.failed = l.write(line)
	if l.failed != nil {
		return
	}
	if err := os.Remove(l.old(l.keep + 1)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.failed = fmt.Errorf("rotate audit log: %w", err)
	}
}

// write appends the waiting lines and a new one. If that fails, it writes nothing, and all of them wait.
func (l *Log) write(line []byte) (err error) {
	if len(l.waiting) > 0 {
		line = slices.Concat(l.waiting, line)
	}
	l.waiting = line
	for len(l.waiting) > maxWaiting {
		l.waiting = l.waiting[bytes.IndexByte(l.waiting, '\n')+1:]
	}
	f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("write audit log: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("write audit log: %w", err)
	}
	if err := logfile.Append(f, info.Size(), l.waiting); err != nil {
		return fmt.Errorf("write audit log: %w", err)
	}
	l.waiting = nil
	return nil
}

// Entries returns the newest limit entries, or all if limit is 0, oldest first. It omits invalid lines, which Verify
// reports.
func (l *Log) Entries(limit int) ([]api.AuditEntry, error) {
	out := []api.AuditEntry{}
	for n := 0; n <= l.keep && (limit == 0 || len(out) < limit); n++ {
		text, err := os.ReadFile(l.old(n))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		var entries []api.AuditEntry
		for line := range bytes.Lines(text) {
			var e api.AuditEntry
			if json.Unmarshal(line, &e) == nil {
				entries = append(entries, e)
			}
		}
		out = append(entries, out...)
	}
	if limit > 0 {
		out = out[max(0, len(out)-limit):]
	}
	return out, nil
}
