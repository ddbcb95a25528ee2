package holder

import (
	"context"
	"net"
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
	c.follow(ctx, func(_ *Client, err error) { changed(err) })
}

// follow keeps a separate connection to the holder until ctx ends, and calls dialed with the result of each attempt.
func (c *Client) follow(ctx context.Context, dialed func(*Client, error)) {
	for delay := minRedial; ctx.Err() == nil; delay = min(2*delay, maxRedial) {
		idle, err := Dial(c.path)
		dialed(idle, err)
		if err == nil {
			stop := context.AfterFunc(ctx, func() { _ = idle.Close() })
			awaitEnd(idle.conn)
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

// awaitEnd discards messages until the connection ends.
func awaitEnd(conn *net.UnixConn) {
	for buf := make([]byte, maxMessage); ; {
		if _, err := conn.Read(buf); err != nil {
			return
		}
	}
}
