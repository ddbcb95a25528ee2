package buckets_test

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/buckets"
)

func TestPage(t *testing.T) {
	a, b := buckets.Sums{0: 1, 5: 2, 7: 3, 63: 4}, buckets.Sums{5: 2, 9: 1}
	for _, tt := range []struct {
		from, limit, next int
		want              []int
	}{
		{from: 0, limit: 100, want: []int{0, 7, 9, 63}, next: buckets.Count},
		{from: 0, limit: 15, want: []int{0, 7}, next: 9},
		{from: 9, limit: 1, want: []int{9}, next: 63},
		{from: 63, limit: 1, want: []int{63}, next: buckets.Count},
		{from: 64, limit: 1, next: buckets.Count},
	} {
		var got []int
		next := buckets.Page(a, b, tt.from, tt.limit, func(bucket int) int {
			got = append(got, bucket)
			return 10
		})
		if !slices.Equal(got, tt.want) || next != tt.next {
			t.Errorf("from %d, limit %d: got %v and %d, want %v and %d", tt.from, tt.limit, got, next, tt.want, tt.next)
		}
	}
}
