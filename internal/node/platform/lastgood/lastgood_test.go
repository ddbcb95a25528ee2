package lastgood

import (
	"errors"
	"fmt"
	"maps"
	"testing"
)

func parseWord(name string, data []byte) (string, error) {
	if string(data) == "bad" {
		return "", errors.New(name + ":1:1: bad")
	}
	return string(data), nil
}

// TestLastGood: each step is a folder as it is found, and what then holds.
func TestLastGood(t *testing.T) {
	l := Restore(map[string][]byte{"a": []byte("old"), "b": []byte("bad")}, parseWord)
	for _, step := range []struct {
		name    string
		files   map[string][]byte
		holds   map[string]string
		errs    []string
		changed bool
	}{
		{"broken while nobody looked", map[string][]byte{"a": []byte("bad")}, map[string]string{"a": "old"}, []string{"a:1:1: bad"}, false},
		{"still broken", map[string][]byte{"a": []byte("bad")}, map[string]string{"a": "old"}, []string{"a:1:1: bad"}, false},
		{"repaired, and one more", map[string][]byte{"a": []byte("new"), "b": []byte("b")}, map[string]string{"a": "new", "b": "b"}, nil, true},
		{"unchanged", map[string][]byte{"a": []byte("new"), "b": []byte("b")}, map[string]string{"a": "new", "b": "b"}, nil, false},
		{"unreadable", map[string][]byte{"a": nil, "b": []byte("b")}, map[string]string{"a": "new", "b": "b"}, nil, false},
		{"new and broken", map[string][]byte{"a": []byte("new"), "b": []byte("b"), "c": []byte("bad")},
			map[string]string{"a": "new", "b": "b"}, []string{"c:1:1: bad"}, false},
		{"broken one removed", map[string][]byte{"a": []byte("new"), "b": []byte("b")}, map[string]string{"a": "new", "b": "b"}, nil, false},
		{"removed", map[string][]byte{"b": []byte("b")}, map[string]string{"b": "b"}, nil, true},
		{"with a newline", map[string][]byte{"b": []byte("b: 1\nc: 23\n")}, map[string]string{"b": "b: 1\nc: 23\n"}, nil, true},
		{"cut off", map[string][]byte{"b": []byte("b: 1\nc: 2")}, map[string]string{"b": "b: 1\nc: 23\n"},
			[]string{"b: ends within a line and may be truncated; add a final newline if it is complete"}, false},
		{"without the last line and its newline", map[string][]byte{"b": []byte("b: 1")}, map[string]string{"b": "b: 1"}, nil, true},
		{"with a newline again", map[string][]byte{"b": []byte("b: 1\nc: 23\n")}, map[string]string{"b": "b: 1\nc: 23\n"}, nil, true},
		{"with another end and no newline", map[string][]byte{"b": []byte("b: 1\nc: 4")}, map[string]string{"b": "b: 1\nc: 4"}, nil, true},
		{"removed again", nil, nil, nil, true},
		{"new, without a newline", map[string][]byte{"b": []byte("b")}, map[string]string{"b": "b"}, nil, true},
	} {
		next, changed := l.Read(step.files, parseWord)
		holds := map[string]string{}
		for path, f := range next.Good {
			holds[path] = f.Value
		}
		if !maps.Equal(holds, step.holds) || fmt.Sprint(next.Errors()) != fmt.Sprint(step.errs) || changed != step.changed {
			t.Errorf("%s: holds %v, errors %v, changed %v", step.name, holds, next.Errors(), changed)
		}
		l = next
	}
	next, _ := l.Read(map[string][]byte{"b": []byte("b2"), "d": []byte("d")}, parseWord)
	next.Refuse("b", l, errors.New("b: conflict"))
	next.Refuse("d", l, errors.New("d: conflict"))
	if next.Good["b"].Value != "b" || len(next.Good) != 1 || len(next.bad) != 2 {
		t.Errorf("refused after parsing: %+v", next)
	}
}
