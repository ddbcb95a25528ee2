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
	c.entrust(ctx, "on-exit", duplicate, message)
}

// entrust leaves a socket and a message with the holder, and with each of its successors, until ctx ends.
func (c *Client) entrust(ctx context.Context, verb string, duplicate func() (*os.File, error), message []byte) {
	c.follow(ctx, func(conn *Client, err error) {
		if err != nil {
			return
		}
		if socket, err := duplicate(); err == nil {
			_ = send(conn.conn, verb+" "+hex.EncodeToString(message), socket) // a broken connection is dialed again
			_ = socket.Close()
		}
	})
}

// entrusted returns the socket and the message of such a request. Unlike a File, a plain descriptor does not wake this
// process for each message that the client receives.
func entrusted(encoded string, socket *os.File) (fd int, message []byte, err error) {
	defer socket.Close()
	if message, err = hex.DecodeString(encoded); err != nil {
		return 0, nil, err
	}
	fd, err = unix.FcntlInt(socket.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	return fd, message, err
}

// writeOnExit serves the request "on-exit", which is the last one of its connection.
func writeOnExit(ctx context.Context, conn *net.UnixConn, encoded string, socket *os.File) error {
	fd, message, err := entrusted(encoded, socket)
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	awaitEnd(conn)
	if ctx.Err() == nil { // otherwise the holder exits, and the client still uses the socket
		_, err = unix.Write(fd, message)
	}
	return err
}
