package holder

import (
	"context"
	"encoding/hex"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// WriteOnExit has the holder keep a copy of a socket, write a message to it when the calling process or ctx ends, and
// close it. It follows the holder through restarts, and returns when ctx ends. duplicate returns a new descriptor.
//
// A holder of v0.5.0 or earlier keeps and writes nothing.
func (c *Client) WriteOnExit(ctx context.Context, duplicate func() (*os.File, error), message []byte) {
	c.follow(ctx, func(conn *Client, err error) {
		if err != nil {
			return
		}
		socket, err := duplicate()
		if err != nil {
			return
		}
		defer socket.Close()

		// A broken connection is dialed again.
		if send(conn.conn, "on-exit "+hex.EncodeToString(message), socket) == nil && c.onStall != "" {
			_ = send(conn.conn, c.onStall, nil)
		}
	})
}

// writeOnExit serves the request "on-exit" and the rest of its connection.
func writeOnExit(ctx context.Context, conn *net.UnixConn, encoded string, socket *os.File) error {
	// Unlike a File, a plain descriptor does not wake this process for each message that the client receives.
	fd, err := unix.FcntlInt(socket.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	_ = socket.Close()
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	message, err := hex.DecodeString(encoded)
	if err != nil {
		return err
	}

	serveOnStall(ctx, conn, fd)
	if ctx.Err() == nil { // otherwise the holder exits, and the client still uses the socket
		_, err = unix.Write(fd, message)
	}
	return err
}
