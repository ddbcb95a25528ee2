package patch

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestTryDenialsContinuesAfterFailedRequest(t *testing.T) {
	calls := make([]api.Connection, 2*callsPerRequest+1)
	for i := range calls {
		calls[i].Port = uint16(i)
	}
	requests := 0
	refused, _ := TryDenials(t.Context(), func(_ context.Context, r api.PatchRequest) (p api.Patch, err error) {
		if requests++; requests == 2 {
			return p, errors.New("timeout")
		}
		for _, c := range r.Calls {
			p.Failing = append(p.Failing, c.Connection)
		}
		return p, nil
	}, calls)
	if want := slices.Concat(calls[:callsPerRequest], calls[2*callsPerRequest:]); requests != 3 || !slices.Equal(refused, want) {
		t.Errorf("got %d calls from %d requests, want the %d of the first and the third", len(refused), requests, len(want))
	}
}
