package sink

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// errHungUp reports that the receiver closed the connection. Data that it had not read is lost.
var errHungUp = errors.New("the receiver closed the connection")

// ackEvery is the interval at which send polls for the TCP acknowledgement.
const ackEvery = 2 * time.Millisecond

// refusedWithin is how long to wait for the ICMP error that indicates a closed UDP port.
const refusedWithin = 50 * time.Millisecond

// sessionProbation is how long to wait for a receiver to reject a new stream; see writeFrame.
const sessionProbation = time.Second

// Ways to delimit messages in a stream (RFC 6587).
const (
	framingOctets  = "octet-counting"
	framingNewline = "newline"
)

// syslogConn is a connection to a syslog server.
type syslogConn struct {
	net.Conn
	tcp     syscall.RawConn // nil for datagram sockets
	gone    chan struct{}   // closed when the receiver closes the stream
	readErr error           // the read error, or nil after an orderly close; valid once gone is closed

	newline  bool // frame by newline instead of octet counting
	accepted bool // the receiver kept the stream open for sessionProbation
}

func dialSyslog(ctx context.Context, cfg *Config) (*syslogConn, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil {
		return nil, err
	}
	network := u.Scheme
	to := u.Host
	switch u.Scheme {
	case "unix":
		network = "unixgram"
		to = u.Path
	case "tls":
		network = "tcp"
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, to)
	if err != nil {
		return nil, err
	}
	c := &syslogConn{Conn: conn, newline: cfg.Framing == framingNewline}
	stream, isStream := conn.(*net.TCPConn)
	if !isStream {
		return c, nil
	}
	if c.tcp, err = stream.SyscallConn(); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if u.Scheme == "tls" {
		config, err := cfg.tls()
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		config.ServerName = u.Hostname()
		secure := tls.Client(conn, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		c.Conn = secure
	}
	c.gone = make(chan struct{})
	go func() { // ends with the connection
		defer close(c.gone)
		_, c.readErr = io.Copy(io.Discard, c.Conn)
	}()
	return c, nil
}

// ended reports whether the receiver has closed the connection.
func (c *syslogConn) ended() bool {
	select {
	case <-c.gone:
		return true
	default: // also taken for datagram sockets, where gone is nil
		return false
	}
}

// send returns once the receiving host has acknowledged the message at the TCP level, because syslog has no
// acknowledgements of its own. Over UDP, only a closed port can be detected.
func (c *syslogConn) send(ctx context.Context, line string) error {
	deadline, _ := ctx.Deadline()
	if err := c.SetWriteDeadline(deadline); err != nil {
		return err
	}
	if c.tcp == nil {
		return c.sendDatagram(line)
	}
	if err := c.writeFrame(ctx, line); err != nil {
		return err
	}
	return c.awaitAck(ctx)
}

func (c *syslogConn) sendDatagram(line string) error {
	if _, err := io.WriteString(c.Conn, line); err != nil {
		return err
	}
	if _, isUDP := c.Conn.(*net.UDPConn); isUDP {
		return c.refused()
	}
	return nil
}

// awaitAck waits until the receiving host has acknowledged all data of the stream.
func (c *syslogConn) awaitAck(ctx context.Context) error {
	tick := time.NewTicker(ackEvery)
	defer tick.Stop()
	for {
		pending, err := c.unacknowledged()
		if err != nil || pending == 0 {
			return err
		}
		select {
		case <-tick.C:
		case <-c.gone: // the acknowledgement may have arrived just before the close
			if pending, err := c.unacknowledged(); err != nil || pending > 0 {
				return errHungUp
			}
			return nil
		case <-ctx.Done():
			return fmt.Errorf("%d bytes are not acknowledged: %w", pending, ctx.Err())
		}
	}
}

// writeFrame writes a message to a stream.
//
// A receiver that expects TLS, or refuses our certificate, closes the stream only after its kernel has acknowledged our
// data, so the message would appear delivered. To detect this, writeFrame holds back the last byte of a connection's first
// message for sessionProbation. If the stream is closed during that time, the message was not received.
func (c *syslogConn) writeFrame(ctx context.Context, line string) error {
	frame := line + "\n" // the JSON encoding contains no newlines
	if !c.newline {
		frame = fmt.Sprintf("%d %s", len(line), line)
	}
	if !c.accepted {
		last := len(frame) - 1
		if _, err := io.WriteString(c.Conn, frame[:last]); err != nil {
			return err
		}
		select {
		case <-c.gone:
			return fmt.Errorf("%w; check whether it expects tls:// and accepts certFile", cmp.Or(c.readErr, errHungUp))
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(sessionProbation):
		}
		c.accepted = true
		frame = frame[last:]
	}
	_, err := io.WriteString(c.Conn, frame)
	return err
}

// refused waits briefly for an ICMP error in response to the last datagram, and returns it.
func (c *syslogConn) refused() error {
	if err := c.SetReadDeadline(time.Now().Add(refusedWithin)); err != nil {
		return err
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return nil
}

// unacknowledged returns the number of bytes that the receiving host has not acknowledged.
func (c *syslogConn) unacknowledged() (n int, err error) {
	controlErr := c.tcp.Control(func(fd uintptr) {
		n, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
	})
	if controlErr != nil {
		return 0, controlErr
	}
	return n, err
}

func (c *syslogConn) close() error {
	err := c.Close()
	if c.gone != nil {
		<-c.gone
	}
	return err
}
