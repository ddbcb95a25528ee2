package server_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
)

// busy counts the large applies that are under way together.
type busy struct {
	server.Backend
	now, most atomic.Int32
}

func (b *busy) Apply(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	if n := b.now.Add(1); n > b.most.Load() {
		b.most.Store(n)
	}
	defer b.now.Add(-1)
	return b.Backend.Apply(ctx, r)
}

// TestLargeRequestsWait: the bodies that are held at a time are together no larger than one may be.
func TestLargeRequestsWait(t *testing.T) {
	b := &busy{Backend: newBackend()}
	c, _ := start(t, b, server.Config{MaxBody: 128 << 10}) // small, so that decoding is quick on a busy machine too
	files := []api.File{{Name: "a.yaml", Data: strings.Repeat("#", 65<<10)}}
	var all errgroup.Group
	for range 8 {
		all.Go(func() error {
			_, err := c.Apply(t.Context(), api.ApplyRequest{Files: files})
			return err
		})
	}
	if err := all.Wait(); err != nil || b.most.Load() != 1 {
		t.Errorf("%v, %d at a time", err, b.most.Load())
	}
}
