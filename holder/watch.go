package holder

import (
	"context"
	"time"
)

// Limits of the delay between connection attempts. It doubles while no holder runs.
const (
	minRedial = 5 * time.Millisecond
	maxRedial = time.Second
)

// Watch follows the holder through restarts until ctx ends. It calls changed with nil whenever it has connected to
// a holder, which may be a new one without sockets, and with the error of each failed attempt.
func (c *Client) Watch(ctx context.Context, changed func(error)) {
	for delay := minRedial; ctx.Err() == nil; delay = min(2*delay, maxRedial) {
		idle, err := Dial(c.path)
		changed(err)
		if err == nil {
			stop := context.AfterFunc(ctx, func() { _ = idle.Close() })
			_, _, _ = receive(idle.conn) // a holder only responds, so this returns when the connection ends
			stop()
			_ = idle.Close()
			delay = minRedial
		}
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		}
	}
}
