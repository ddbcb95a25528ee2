package holder

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// callTimeout is the timeout of a call. The holder does no slow work.
const callTimeout = 5 * time.Second

// Client calls a holder. It is safe for concurrent use.
type Client struct {
	path    string
	onStall string // the request of [Client.WithStallMessage], if any

	mu   sync.Mutex
	conn *net.UnixConn // nil while the client is not connected
}

// New returns a client of the holder at a path. It connects on the first call, and again after the holder restarts.
func New(path string) *Client { return &Client{path: path} }

// Dial connects to the holder at a path, and fails if none is running.
func Dial(path string) (*Client, error) {
	c := New(path)
	if err := c.dial(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Client) dial() error {
	conn, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Net: "unixpacket", Name: c.path})
	if err != nil {
		return fmt.Errorf("holder: %w", err)
	}
	c.conn = conn
	return nil
}

// Close closes the connection. The holder keeps its sockets.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil {
		return nil
	}
	return c.conn.Close()
}

// Keep gives the holder a copy of a socket, replacing any with the same name.
func (c *Client) Keep(name string, socket *os.File) error {
	_, err := c.call("keep "+name, socket)
	return err
}

// KeepNode is like Keep for [NodeKey]. A holder of v0.5.0 or earlier fails with [errors.ErrUnsupported].
func (c *Client) KeepNode(socket *os.File) error {
	_, err := c.call("keep-node", socket)
	if errors.As(err, new(refusal)) {
		return errors.Join(errors.ErrUnsupported, err)
	}
	return err
}

// Drop makes the holder close a socket. An unknown name is not an error.
func (c *Client) Drop(name string) error {
	_, err := c.call("drop "+name, nil)
	return err
}

// List returns copies of all sockets, by name. The caller closes them.
func (c *Client) List() (map[string]*os.File, error) { return c.call("list all", nil) }

// call sends a request. It retries once on a new connection, in case the holder has restarted.
func (c *Client) call(request string, file *os.File) (map[string]*os.File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for retried := false; ; retried = true {
		if c.conn == nil {
			if err := c.dial(); err != nil {
				return nil, err
			}
		}
		items, err := c.request(request, file)
		var refused refusal
		if err == nil || errors.As(err, &refused) {
			return items, err
		}
		_ = c.conn.Close()
		c.conn = nil
		if retried {
			return nil, fmt.Errorf("holder: %s: %w", request, err)
		}
	}
}

// refusal is an error that the holder returned.
type refusal string

func (r refusal) Error() string { return "holder: " + string(r) }

func (c *Client) request(request string, file *os.File) (map[string]*os.File, error) {
	if err := c.conn.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return nil, err
	}
	if err := send(c.conn, request, file); err != nil {
		return nil, err
	}
	items := map[string]*os.File{}
	if err := c.readResponse(items); err != nil {
		for _, f := range items {
			_ = f.Close()
		}
		return nil, err
	}
	return items, nil
}

// readResponse reads up to the final "ok" or "error", and adds the sockets that precede it to items.
func (c *Client) readResponse(items map[string]*os.File) error {
	for {
		text, socket, err := receive(c.conn)
		if err != nil {
			return err
		}
		verb, arg, _ := strings.Cut(text, " ")
		switch {
		case verb == "ok":
			return nil
		case verb == "item" && socket != nil && items[arg] == nil:
			items[arg] = socket
		case verb == "error":
			return refusal(arg)
		default:
			return fmt.Errorf("answer %q", text)
		}
	}
}
