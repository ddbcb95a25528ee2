package store

import (
	"errors"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// TestAlertQueueFreesDelivered verifies that an alert is deleted when, and only when, every sink has it.
func TestAlertQueueFreesDelivered(t *testing.T) {
	q, err := OpenAlertQueue(openStore(t, t.TempDir()), []string{"fast", "slow"})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(q.Add(&alert.Alert{ID: "a"}), q.Add(&alert.Alert{ID: "b"}), q.Done("fast", 2)); err != nil {
		t.Fatal(err)
	}
	if n, a, err := q.Next("slow", 0); err != nil || n != 1 || a.ID != "a" {
		t.Fatalf("next for the slow sink: %d, %+v, %v", n, a, err)
	}
	if err := q.Done("slow", 2); err != nil || q.first != q.last+1 || q.bytes != 0 {
		t.Errorf("alerts %d to %d and %d bytes remain after delivery: %v", q.first, q.last, q.bytes, err)
	}
}
