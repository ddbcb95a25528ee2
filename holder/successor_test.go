package holder

import (
	"bufio"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

func TestSucceed(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	path := filepath.Join(t.TempDir(), "s")
	first, err := Succeed(t.Context(), path, slog.New(slog.DiscardHandler))
	check(err)
	ctx, stopFirst := context.WithCancel(t.Context())
	defer stopFirst()
	running.Go(func() { _ = first.Run(ctx) })
	logs, logWriter, err := os.Pipe()
	check(err)
	defer logs.Close()
	defer logWriter.Close()
	client := New(path)
	defer client.Close()
	check(client.Keep("web", os.Stdin))

	listening := make(chan error, 1)
	running.Go(func() {
		second, err := Succeed(t.Context(), path, slog.New(slog.NewTextHandler(logWriter, nil)))
		if listening <- err; err == nil {
			_ = second.Run(t.Context())
		}
	})
	_, err = bufio.NewReader(logs).ReadString('\n') // it has the copies
	check(err)
	stopFirst()
	check(<-listening)
	next := New(path)
	defer next.Close()
	sockets, err := next.List()
	if err != nil || len(sockets) != 1 || sockets["web"].Close() != nil {
		t.Errorf("the successor has %v, %v; want web", sockets, err)
	}
}
