package nodefilter

import (
	"reflect"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

func TestJoinElements(t *testing.T) {
	hash, other, intervals := &nft.Set{Name: "hash"}, &nft.Set{Name: "other"}, &nft.Set{Name: "intervals", Interval: true}
	change := func(op nft.Op, set *nft.Set, keys ...string) nft.Change {
		c := nft.Change{Op: op, Name: set.Name, Set: set}
		for _, key := range keys {
			c.Elements = append(c.Elements, nft.Element{Key: key})
		}
		return c
	}
	const add, del = nft.AddElements, nft.DeleteElements
	got := joinElements([]nft.Change{
		change(nft.AddSet, hash), change(add, hash, "a"), change(add, intervals, "b"), change(add, other, "c"),
		change(del, hash, "d"), change(add, hash, "e", "f"), change(del, intervals, "g"), change(add, intervals, "h"),
	})
	want := []nft.Change{
		change(nft.AddSet, hash), change(add, hash, "a", "e", "f"), change(add, intervals, "b"), change(add, other, "c"),
		change(del, hash, "d"), change(del, intervals, "g"), change(add, intervals, "h"),
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}
