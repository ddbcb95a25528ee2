package kubesync

import (
	"fmt"
	"path"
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

// namespaces has the namespace of each object. The others are cluster-wide.
var namespaces = map[string]string{"a": "shop", "b": "shop", "c": "shop", "s": "shop", "u": "ops", "x": "blog"}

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
			key := objectKey(live.Policies, namespaces[w.name], w.name)
			c.note(key, o, queue[key])
			queue[key] = o
			isDue = true
		}
		if !isDue {
			continue
		}

		b := c.take(queue, now, losesPart)
		next = b.next
		var names []string
		for key := range b.objects {
			names = append(names, path.Base(key))
		}
		if slices.Sort(names); len(names) > 0 {
			batches = append(batches, fmt.Sprint(second, names))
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
		{"a user adds nearby", []write{narrows, {2, "", "s", "adds"}}, "2 [s], 3 [a]"},
		{"a user narrows nearby", []write{narrows, {2, "", "s", "narrows"}}, "2 [a s]"},
		{"a user deletes nearby", []write{{0, "", "s", "adds"}, narrows, {2, "", "s", "deletes"}}, "0 [s], 2 [a s]"},
		{"a user narrows everywhere", []write{narrows, {2, "", "g", "narrows"}}, "2 [a g]"},
		{"another source narrows near a busy one", append([]write{{2, "blog", "s", "narrows"}}, busy[:5]...), "4 [a b s], 5 [b]"},
		{"a list", []write{narrows, {2, "shop", "b", "lists"}}, "2 [a b]"},
		{"a busy source", busy, "11 [a b], 12 [b]"},
	} {
		if got := batchesOf(tt.writes); got != tt.want {
			t.Errorf("%s: got the batches %s, want %s", tt.name, got, tt.want)
		}
	}
}
