package store

import (
	"testing"
)

// TestShutdownStateOnce: how a daemon left is there for the next one only.
func TestShutdownStateOnce(t *testing.T) {
	s, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	take := func() Shutdown {
		l, err := s.TakeLeft()
		if err != nil {
			t.Error(err)
		}
		return l
	}
	if l := take(); l.Rules != nil {
		t.Errorf("a new store says that a daemon left in order: %v", l)
	}
	if err := s.PutLeft(Shutdown{Node: 3, Rules: map[uint64][]byte{7: {0xff, 0}}}); err != nil {
		t.Fatal(err)
	}
	if l := take(); l.Node != 3 || string(l.Rules[7]) != "\xff\x00" {
		t.Errorf("another one is there: %v", l)
	}
	if l := take(); l.Rules != nil {
		t.Error("it is there twice: after a crash it would still count")
	}
}
