package holder

import (
	"context"
	"log/slog"
	"os"
	"time"
)

// copyEvery is how often a successor refreshes its copies of the sockets.
const copyEvery = 250 * time.Millisecond

// Succeed is like [Listen], but if another holder runs at path, it keeps copies of that holder's sockets and takes over
// when it exits. The sockets stay open throughout, so the nftables tables that they own never lose their owner, even if
// no daemon runs meanwhile.
func Succeed(ctx context.Context, path string, log *slog.Logger) (*Holder, error) {
	previous := New(path)
	defer previous.Close()
	copies := &Holder{held: map[string]*os.File{}}
	defer copies.clear()
	for ctx.Err() == nil {
		sockets, err := previous.List()
		if err != nil { // no holder answers, so try to take over
			h, err := Listen(path, log)
			if err == nil {
				h.held = copies.held
				copies.held = nil // keeps the deferred clear from closing them
				return h, nil
			}
			if len(copies.held) == 0 {
				return nil, err
			}
			// The previous holder is slow or still exiting. Giving up would lose the sockets.
			log.Warn("cannot take over yet", "err", err)
			time.Sleep(copyEvery)
			continue
		}
		if len(copies.held) == 0 && len(sockets) > 0 {
			log.Info("waiting for the previous holder to exit", "count", len(sockets))
		}
		copies.clear()
		copies.held = sockets
		// Wait for the next refresh. A holder only answers requests, so the read ends before its deadline only if the holder exits.
		_ = previous.conn.SetReadDeadline(time.Now().Add(copyEvery))
		_, _, _ = receive(previous.conn)
	}
	return nil, ctx.Err()
}
