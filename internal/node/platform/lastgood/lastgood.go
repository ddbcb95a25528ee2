// Package lastgood keeps the last valid version of each file in a watched directory, so that a broken file changes
// nothing that is active.
package lastgood

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/files/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
)

// Files has the last valid version of each file. Read returns a new value, which the caller keeps only if the
// change succeeds.
type Files[T any] struct {
	Good map[string]goodFile[T] // by path
	bad  map[string]badFile     // files whose present text is refused
}

type goodFile[T any] struct {
	data  []byte
	Value T
}

type badFile struct {
	data     []byte
	err      error
	conflict bool // the text is valid, but another file defines the same name; it is retried, because that file may change
}

// Read parses the new and changed files of the directory. A nil text means that the file exists but could not be read,
// so its last valid version stays.
func (l Files[T]) Read(files map[string][]byte, parse func(name string, data []byte) (T, error)) (next Files[T], changed bool) {
	next = Files[T]{Good: map[string]goodFile[T]{}, bad: map[string]badFile{}}
	for path, data := range files {
		old, known := l.Good[path]
		if known {
			next.Good[path] = old
		}
		if bad, refused := l.bad[path]; refused && !bad.conflict && bytes.Equal(bad.data, data) {
			next.bad[path] = bad
			continue
		}
		unchanged := known && bytes.Equal(old.data, data)
		if data == nil || unchanged {
			continue
		}
		value, err := parse(path, data)
		if len(bytes.TrimSpace(data)) == 0 { // probably a failed copy or save, or a full disk
			err = fmt.Errorf("%s: is empty; add content or remove the file", path)
		} else if known && err == nil && cutOff(data, old.data) {
			err = fmt.Errorf("%s: ends within a line and may be truncated; add a final newline if it is complete", path)
		}
		if err != nil {
			next.bad[path] = badFile{data: data, err: err}
			continue
		}
		next.Good[path] = goodFile[T]{data, value}
		changed = true
	}
	for path := range l.Good {
		if _, still := files[path]; !still {
			changed = true
		}
	}
	return next, changed
}

// cutOff reports whether a text ends in the middle of a line of its previous version. Parsing cannot detect that,
// because truncated YAML is often valid. A missing final newline is not enough, because many complete files lack it.
func cutOff(data, before []byte) bool {
	last := data[bytes.LastIndexByte(data, '\n')+1:]
	if len(bytes.TrimSpace(last)) == 0 || !bytes.HasSuffix(before, []byte("\n")) {
		return false
	}
	startsALine := false
	for line := range bytes.Lines(before) {
		line = bytes.TrimRight(line, "\r\n")
		if bytes.Equal(line, last) {
			return false
		}
		startsALine = startsALine || bytes.HasPrefix(line, last)
	}
	return startsALine
}

// Refuse restores the last valid version of a file, or removes the file if there is none, and reports whether a
// version was restored. A refused file is retried at every read.
func (l Files[T]) Refuse(path string, before Files[T], err error) bool {
	old, known := before.Good[path]
	modified := !known || !bytes.Equal(old.data, l.Good[path].data)
	_, hasError := l.bad[path]
	if modified || !hasError { // an earlier error about the file's present text stays
		l.bad[path] = badFile{data: l.Good[path].data, err: err, conflict: true}
	}
	if known && modified {
		l.Good[path] = old
		return true
	}
	delete(l.Good, path)
	return false
}

// Rank orders files that define the same name: unchanged (0), modified (1), new (2). The lowest wins.
func (l Files[T]) Rank(path string, before Files[T]) int {
	old, known := before.Good[path]
	switch {
	case !known:
		return 2
	case bytes.Equal(old.data, l.Good[path].data):
		return 0
	}
	return 1
}

// Paths lists the valid files in order of precedence.
func (l Files[T]) Paths() []string { return slices.Sorted(maps.Keys(l.Good)) }

// Errors lists the errors of the rejected files.
func (l Files[T]) Errors() (out []error) {
	for _, path := range slices.Sorted(maps.Keys(l.bad)) {
		out = append(out, l.bad[path].err)
	}
	return out
}

// Texts returns the text of every good file, for the store.
func (l Files[T]) Texts() map[string][]byte {
	out := map[string][]byte{}
	for path, f := range l.Good {
		out[path] = f.data
	}
	return out
}

// Restore parses stored texts and skips those that are no longer valid.
func Restore[T any](texts map[string][]byte, parse func(name string, data []byte) (T, error)) Files[T] {
	l, _ := Files[T]{}.Read(texts, parse)
	l.bad = map[string]badFile{}
	return l
}

// DirAbsent reports whether a directory is missing and never had files, which is not an error.
func DirAbsent(err error, known int) bool {
	return known == 0 && errors.Is(err, fs.ErrNotExist)
}

// Load reads a directory for the first time, reports its errors, and returns whether it changed.
func Load[T any](status *health.Status, f folder.Folder, name string, before Files[T],
	parse func(string, []byte) (T, error)) (Files[T], bool) {
	files, errs, err := f.Files()
	if err != nil {
		if !DirAbsent(err, len(before.Good)) {
			status.SetErrors(name, []error{fmt.Errorf("%s: %w; its previous version stays active", name, err)})
		}
		return before, false
	}
	next, changed := before.Read(files, parse)
	status.SetErrors(name, append(errs, next.Errors()...))
	return next, changed
}
