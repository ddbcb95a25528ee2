package kubesync

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// write is an event of the API server.
type write struct {
	second       int
	source, name string
	how          string // "narrows", "adds", "deletes" or "lists"
}

// batchesOf returns the second and the objects of each batch that some writes cause.
func batchesOf(writes []write) string {
	c := newCommits()
	queue := map[string]*live.Object{}
	losesPart := func(o *live.Object) bool { return o.Policy != "adds" }

	var batches []string
	var next time.Time
	for second := range 20 {
		now := time.Unix(1_800_000_000+int64(second), 0)
		isDue := now.Equal(next)
		for _, w := range writes {
			if w.second != second {
				continue
			}
			o := &live.Object{Source: w.source, Policy: w.how, Seen: now}
			switch w.how {
			case "deletes":
				o = nil
			case "lists":
				o.Seen = time.Time{}
			}
			c.note(w.name, o, queue[w.name])
			queue[w.name] = o
			isDue = true
		}
		if !isDue {
			continue
		}

		b := c.take(queue, now, losesPart)
		next = b.next
		if len(b.objects) > 0 {
			batches = append(batches, fmt.Sprint(second, slices.Sorted(maps.Keys(b.objects))))
		}
	}
	return strings.Join(batches, ", ")
}

func TestCommitWaitsPerSource(t *testing.T) {
	narrows := write{1, "shop", "a", "narrows"}
	busy := []write{narrows}
	for second := 2; second <= 12; second++ {
		busy = append(busy, write{second, "shop", "b", "adds"})
	}

	for _, tt := range []struct {
		name   string
		writes []write
		want   string
	}{
		{"an addition", []write{{1, "shop", "a", "adds"}}, "1 [a]"},
		{"a user narrows", []write{{1, "", "a", "narrows"}}, "1 [a]"},
		{"a split", []write{narrows, {2, "shop", "b", "adds"}}, "4 [a b]"},
		{"a user's write", []write{narrows, {2, "", "u", "narrows"}}, "2 [u], 3 [a]"},
		{"another source adds", []write{narrows, {2, "blog", "x", "adds"}}, "2 [x], 3 [a]"},
		{"another source narrows", []write{narrows, {2, "blog", "x", "narrows"}}, "3 [a], 4 [x]"},
		{"another source deletes", []write{{0, "blog", "x", "lists"}, narrows, {2, "", "x", "deletes"}}, "0 [x], 2 [x], 3 [a]"},
		{"a user deletes", []write{{0, "", "u", "adds"}, narrows, {2, "", "u", "deletes"}}, "0 [u], 2 [u], 3 [a]"},
		{"the source deletes", []write{{0, "shop", "c", "lists"}, narrows, {2, "", "c", "deletes"}}, "0 [c], 2 [a c]"},
		{"a user edits what waits", []write{narrows, {1, "shop", "b", "adds"}, {2, "", "a", "adds"}}, "2 [a b]"},
		{"a list", []write{narrows, {2, "shop", "b", "lists"}}, "2 [a b]"},
		{"a busy source", busy, "11 [a b], 12 [b]"},
	} {
		if got := batchesOf(tt.writes); got != tt.want {
			t.Errorf("%s: got the batches %s, want %s", tt.name, got, tt.want)
		}
	}
}
