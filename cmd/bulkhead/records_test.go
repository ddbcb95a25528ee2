package main

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Records serves the pages of records.json. Without that file, it answers like a daemon that has no history.
func (b *files) Records(_ context.Context, q api.RecordQuery) (api.Records, error) {
	pages, err := answer[[]api.Records](b, "records")
	if err != nil {
		return api.Records{}, err
	}
	for i, page := range pages {
		if q.Page.IsZero() || (i > 0 && pages[i-1].Next.Equal(q.Page)) {
			b.note("records address=%s port=%s/%d policy=%s newest=%v", q.Address, q.Protocol, q.Port, q.Policy, q.Newest)
			return page, nil
		}
	}
	return api.Records{}, api.Errorf(api.NotFound, "no such path or method")
}
