package cli

import (
	"bytes"
	"context"
	"io"
	"testing"
)

// TestWatch: a list is printed again when it has changed, and Ctrl-C ends it.
func TestWatch(t *testing.T) {
	r, w := io.Pipe()
	ctx, stop := context.WithCancel(t.Context())
	env := &Env{Out: w, WatchInterval: 1}
	ended := make(chan error, 1)
	lists := []string{"one\n", "one\n", "two\n"}
	go func() {
		err := env.watching(ctx, func() error {
			_, err := io.WriteString(env.Out, lists[0])
			if len(lists) > 1 {
				lists = lists[1:]
			}
			return err
		})
		w.Close()
		ended <- err
	}()
	got := make([]byte, 8)
	if _, err := io.ReadFull(r, got); err != nil || !bytes.Equal(got, []byte("one\ntwo\n")) {
		t.Errorf("%q, %v", got, err)
	}
	stop()
	if rest, err := io.ReadAll(r); err != nil || len(rest) > 0 {
		t.Errorf("%q, %v", rest, err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
