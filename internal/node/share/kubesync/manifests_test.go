package kubesync

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

func TestFailedListRemovesNoReference(t *testing.T) {
	var cache manifestCache
	failure := errors.New("timeout")
	for i, step := range []struct {
		listed []uint16
		err    error
		want   []uint16
	}{
		{[]uint16{1, 2}, nil, []uint16{1, 2}},
		{[]uint16{2, 3}, failure, []uint16{1, 2, 3}},
		{nil, failure, []uint16{1, 2, 3}},
		{[]uint16{3}, nil, []uint16{3}},
	} {
		result, err := cache.get(t.Context(), -1, time.Minute, func(context.Context) (out declarations, _ error) {
			for _, port := range step.listed {
				out.references = append(out.references, declared.Reference{Port: port})
			}
			return out, step.err
		})
		var got []uint16
		for _, r := range result.references {
			got = append(got, r.Port)
		}
		if !slices.Equal(got, step.want) || err != step.err {
			t.Errorf("step %d: got %v, %v; want %v, %v", i, got, err, step.want, step.err)
		}
	}
}
