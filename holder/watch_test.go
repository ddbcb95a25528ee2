package holder

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

func TestWatch(t *testing.T) {
	path := filepath.Join(t.TempDir(), "holder.sock")
	connected := make(chan bool)
	var routines sync.WaitGroup
	t.Cleanup(routines.Wait)
	routines.Go(func() {
		New(path).Watch(t.Context(), func(err error) {
			select {
			case connected <- err == nil:
			case <-t.Context().Done():
			}
		})
	})
	await := func(want bool) {
		t.Helper()
		for timeout, got := time.After(time.Minute), !want; got != want; {
			select {
			case got = <-connected:
			case <-timeout:
				t.Fatalf("no report with connected = %v", want)
			}
		}
	}
	for range 2 {
		await(false)
		h, err := Listen(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		routines.Go(func() { _ = h.Run(ctx) })
		await(true)
		stop()
	}
}
