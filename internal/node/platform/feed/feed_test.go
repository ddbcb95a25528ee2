package feed

import (
	"context"
	"errors"
	"slices"
	"testing"
)

// TestFeed: it remembers the newest, in order, and those who follow miss nothing between what is
// past and what comes.
func TestFeed(t *testing.T) {
	var f Feed[int]
	all := func(int) bool { return true }
	for i := range feedKeep + 10 {
		f.Add(i)
	}
	if got, _ := f.Last(0, nil, all); len(got) != feedKeep || got[0] != 10 || got[feedKeep-1] != feedKeep+9 {
		t.Errorf("remembers %d items, %d … %d", len(got), got[0], got[len(got)-1])
	}
	even := func(i int) bool { return i%2 == 0 }
	if got, _ := f.Last(3, nil, even); !slices.Equal(got, []int{feedKeep + 4, feedKeep + 6, feedKeep + 8}) {
		t.Errorf("last even ones: %v", got)
	}

	ctx, cancel := context.WithCancel(context.Background())
	got := make(chan int, 10)
	done := make(chan error, 1)
	go func() {
		done <- f.Each(ctx, 1, all, func(i int) error { got <- i; return nil })
	}()
	first := <-got
	f.Add(-1)
	second := <-got // the past is sent before the subscription, and any later item after it
	f.mu.Lock()
	following := len(f.subscribers)
	f.mu.Unlock()
	if first != feedKeep+9 || second != -1 || following != 1 {
		t.Errorf("followed %d, %d with %d followers", first, second, following)
	}
	cancel()
	if err := <-done; err != nil || len(f.subscribers) != 0 {
		t.Errorf("ended with %v, %d followers left", err, len(f.subscribers))
	}

	slow := errors.New("too slow")
	if err := f.Each(context.Background(), 1, all, func(int) error { return slow }); !errors.Is(err, slow) {
		t.Errorf("a broken reader: %v", err)
	}
}

func TestCursor(t *testing.T) {
	var f, restarted Feed[int]
	all := func(int) bool { return true }
	_, cursor := f.Last(0, nil, all)
	next := 0
	for _, added := range []int{2, 0, feedKeep - 1, 3, feedKeep + 5} {
		var want, got []int
		for range added {
			next++
			f.Add(next)
			want = append(want, next)
		}
		if got, cursor = f.Last(0, &cursor, all); !slices.Equal(got, want[max(0, added-feedKeep):]) {
			t.Errorf("got %d items after adding %d", len(got), added)
		}
	}
	restarted.Add(1)
	if got, _ := restarted.Last(0, &cursor, all); len(got) != 1 {
		t.Errorf("the cursor of another feed returned %v, want all items", got)
	}
}
