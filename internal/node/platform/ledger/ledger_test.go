package ledger

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

type note struct {
	Text  string
	Until time.Time
}

// copyOf is the ledger of one node, which can ask one peer.
type copyOf struct {
	*Ledger
	hub   *fanout.Hub
	notes *Table[note]
	peer  *copyOf
	pulls int
}

func newCopy(s *store.Store, now *time.Time, limit int) *copyOf {
	c := &copyOf{hub: fanout.New("self", nil)}
	c.hub.Connect(c)
	c.Ledger = New(s, c.hub, slog.New(slog.DiscardHandler), func() time.Time { return *now })
	c.notes = Register(c.Ledger, "notes", Rules[note]{
		Merge: func(a, b note) note { return note{max(a.Text, b.Text), ordered.Later(a.Until, b.Until)} },
		Until: func(n note) time.Time { return n.Until },
		Bytes: limit,
	})
	return c
}

func (c *copyOf) Peers() (alive, down []string) { return []string{"peer"}, nil }

func (c *copyOf) Ask(ctx context.Context, _, what string, body []byte) ([]byte, error) {
	c.pulls++
	return c.peer.hub.Handlers()[what](ctx, "self", body)
}

func (c *copyOf) keys() string { return strings.Join(slices.Sorted(maps.Keys(c.notes.All())), " ") }

func TestNewsAndPull(t *testing.T) {
	now := time.Now()
	a, b := newCopy(nil, &now, 8<<20), newCopy(nil, &now, 8<<20)
	b.peer = a
	a.notes.Add("sent", note{Text: "x"})
	a.notes.AddLocal("unsent", note{Text: "x"})
	batch, _ := a.TakeUpdates()
	b.Receive(append([]byte("{\n"+`{"kind":"later","key":"k","value":1}`+"\n"+`{"kind":"notes","key":"k","value":1}`+"\n"), batch...))
	if b.keys() != "sent" {
		t.Errorf("heard %q, want only the valid addition", b.keys())
	}
	b.notes.Add("sent", note{Text: "a"})
	if batch, _ := b.TakeUpdates(); batch != nil {
		t.Errorf("updates %s, although no record has changed", batch)
	}

	for i := range 40 {
		a.notes.Add(fmt.Sprint(i), note{Text: strings.Repeat("x", 100<<10)})
	}
	if batch, overflowed := a.TakeUpdates(); batch != nil || !overflowed {
		t.Errorf("large additions: a batch of %d bytes, overflowed %t", len(batch), overflowed)
	}
	b.CatchUp(t.Context(), map[uint64]string{a.Sum(): "peer"})
	if b.Sum() != a.Sum() || b.pulls < 2 {
		t.Errorf("after %d requests: %s; want %s in several", b.pulls, b.keys(), a.keys())
	}
	b.pulls = 0
	if b.CatchUp(t.Context(), map[uint64]string{a.Sum(): "peer", 0: "earlier release"}); b.pulls > 0 {
		t.Error("an equal or empty copy was pulled")
	}
	b.notes.AddLocal("later", note{Text: "x"})
	if b.CatchUp(t.Context(), map[uint64]string{a.Sum(): "peer"}); b.pulls > 0 {
		t.Error("the copy of a reused response was pulled again")
	}
	a.notes.AddLocal("new", note{Text: "x"})
	if b.CatchUp(fanout.Asking(t.Context(), func(string) bool { return false }), map[uint64]string{a.Sum(): "peer"}); b.pulls > 0 {
		t.Error("a query that asks no node has pulled a copy")
	}
}

func TestLimitsAndRestart(t *testing.T) {
	s, err := store.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	now, text := time.Now(), strings.Repeat("x", 1000)
	c := newCopy(s, &now, 3500)
	c.notes.Add("lasting", note{Text: text})
	for _, hours := range []int{3, 1, 2, -1} {
		c.notes.Add(fmt.Sprint(hours), note{text, now.Add(time.Duration(hours) * time.Hour)})
	}
	if c.keys() != "2 3 lasting" || !c.save() {
		t.Errorf("kept %q, want those that expire last", c.keys())
	}

	now = now.Add(150 * time.Minute)
	c = newCopy(s, &now, 3500)
	c.Restore()
	c.save()
	if stored, err := store.Ledger(s); c.keys() != "3 lasting" || len(stored) != 2 {
		t.Errorf("restored %q, and %d stay stored (%v); want both without the expired one", c.keys(), len(stored), err)
	}
}

// TestCounter delivers increments late and repeatedly, and merges whole copies in between.
func TestCounter(t *testing.T) {
	var copies [5]Counter
	var sent []Counter
	for range 1000 {
		writer := &copies[rand.N(len(copies))]
		sent = append(sent, writer.Increment(3))
		*writer = writer.Merge(sent[len(sent)-1])
		for i := range copies {
			copies[i] = copies[i].Merge(sent[max(0, len(sent)-4)]).Merge(sent[rand.N(len(sent))])
		}
		copies[0] = copies[0].Merge(copies[rand.N(len(copies))])
	}
	var all Counter
	for _, c := range copies {
		all = all.Merge(c)
	}
	if all.Total() != 3000 || len(all.Recent) > maxIncrements {
		t.Errorf("total %d with %d increments apart, want 3000", all.Total(), len(all.Recent))
	}
}

func TestNearlyFullTableIsReportedOnce(t *testing.T) {
	now := time.Now()
	c := newCopy(nil, &now, 10_000)
	var log strings.Builder
	c.log = slog.New(slog.NewTextHandler(&log, nil))
	for i, want := range []int{0, 0, 0, 0, 0, 0, 0, 1, 1} {
		c.notes.Add(fmt.Sprint(i), note{Text: strings.Repeat("x", 1000)})
		if got := strings.Count(log.String(), "kind=notes"); got != want || c.dropped > 0 {
			t.Errorf("%d records: %d warnings and %d dropped, want %d and none", i+1, got, c.dropped, want)
		}
	}
}
