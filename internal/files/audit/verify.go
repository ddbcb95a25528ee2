package audit

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// hashField begins the last field of a line. The hash covers the bytes before it.
const hashField = `,"hash":"`

func sum(body []byte) string {
	h := sha256.Sum256(body)
	return hex.EncodeToString(h[:])
}

// read decodes a line. ok is false if the line was modified.
func read(line []byte) (e api.AuditEntry, ok bool) {
	at := bytes.LastIndex(line, []byte(hashField))
	if at < 0 || json.Unmarshal(line, &e) != nil {
		return e, false
	}
	return e, e.Hash == sum(line[:at]) && string(line[at:]) == hashField+e.Hash+"\"}\n"
}

// firstLine returns the number of the first line of a file.
func firstLine(path string) (uint64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	line, err := bufio.NewReader(f).ReadBytes('\n')
	if err != nil {
		return 0, err
	}
	e, ok := read(line)
	if !ok {
		return 0, fmt.Errorf("%s: its first line was changed", path)
	}
	return e.Line, nil
}

// Verify compares the files with the newest line, and each line with its successor.
func (l *Log) Verify() (api.AuditReport, error) {
	r := api.AuditReport{First: l.last.First, Last: l.last.Line}
	if len(l.waiting) > 0 {
		return r, fmt.Errorf("the newest lines are not written yet: %w", l.failed)
	}
	c := chain{next: r.First}
	for n := l.keep + 1; n >= 0 && c.fault == ""; n-- {
		f, err := os.Open(l.old(n))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return r, err
		}
		err = c.follow(f)
		if err := errors.Join(err, f.Close()); err != nil {
			return r, err
		}
	}
	switch {
	case c.fault != "": // report only the first fault
	case r.Last > 0 && c.next <= r.Last:
		c.missing()
	case c.hash != l.last.Hash:
		c.changed(c.next - 1)
	}
	r.Fault = c.fault
	return r, nil
}

// chain is the state of a verification.
type chain struct {
	next  uint64 // the number of the expected line
	hash  string // the hash of the previous line; empty before the first line
	fault string
}

func (c *chain) missing()            { c.fault = fmt.Sprintf("line %d is missing", c.next) }
func (c *chain) changed(line uint64) { c.fault = fmt.Sprintf("line %d was changed", line) }

// follow verifies the lines of a file, up to the first error in the chain.
func (c *chain) follow(f io.Reader) error {
	lines := bufio.NewReader(f)
	for c.fault == "" {
		line, err := lines.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if len(line) == 0 {
			return nil
		}
		e, ok := read(line)
		switch {
		case !ok:
			c.changed(c.next)
		case e.Line < c.next && c.hash == "": // the line precedes the retained ones, in a file that is not deleted yet
		case e.Line > c.next:
			c.missing()
		case e.Line < c.next || (c.hash != "" && e.Previous != c.hash): // it does not follow the previous line
			c.changed(c.next - 1)
		default:
			c.next = e.Line + 1
			c.hash = e.Hash
		}
	}
	return nil
}
