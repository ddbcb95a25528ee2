//lint:file-ignore SA1019 net/http can neither serve one established connection nor end a client connection with its last stream

package clusterconn

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/http2"
)

// A tunnel takes a process in the daemon's container, so it carries all connections of a plugin. Each is the request and
// the response of an HTTP/2 stream. Unlike SPDY, that has flow control, so a reader that stalls delays no other.

const (
	// silence is how long the container waits before it pings the plugin, or ends a tunnel without connections.
	silence = time.Minute

	// The container buffers this much for each connection, and for all of them, in bytes.
	streamWindow = 1 << 20
	tunnelWindow = 16 << 20
)

// serveStreams connects each stream of a tunnel to a socket of its own. It returns when the tunnel ends.
func serveStreams(tunnel net.Conn, dial func() (net.Conn, error)) {
	server := http2.Server{
		IdleTimeout:                  silence,
		ReadIdleTimeout:              silence,
		MaxUploadBufferPerStream:     streamWindow,
		MaxUploadBufferPerConnection: tunnelWindow,
	}
	server.ServeConn(tunnel, &http2.ServeConnOpts{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		socket, err := dial()
		if err != nil {
			w.WriteHeader(http.StatusBadGateway) // the plugin then opens another tunnel, which reports the reason
			return
		}
		out := flusher{w}
		_, _ = out.Write(nil) // sends the status
		_ = relay(socket, r.Body, out)
	})})
}

// flusher sends each write immediately.
type flusher struct{ w http.ResponseWriter }

func (f flusher) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}

// streams is the plugin's end of a tunnel that carries several connections.
type streams struct{ conn *http2.ClientConn }

func newStreams(t *tunnel) (*streams, error) {
	conn, err := (&http2.Transport{AllowHTTP: true, DisableCompression: true, ReadIdleTimeout: silence}).NewClientConn(t)
	if err != nil {
		t.Close()
		return nil, err
	}
	return &streams{conn}, nil
}

// dial opens a connection to the daemon. ctx only limits the setup.
func (s *streams) dial(ctx context.Context) (net.Conn, error) {
	setup, done := context.WithTimeout(ctx, tunnelTimeout)
	defer done()
	near, far := net.Pipe()
	streamCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	end := func() { far.Close(); cancel() }
	defer context.AfterFunc(setup, end)()

	// The library would close far when the daemon has finished, before its last bytes are copied.
	r, _ := http.NewRequestWithContext(streamCtx, http.MethodPost, "http://tunnel/", io.NopCloser(far)) // the URL is valid
	response, err := s.conn.RoundTrip(r)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("the tunnel responds with %s", response.Status)
	}
	if err != nil {
		end()
		return nil, err
	}
	go func() { // ends when either side closes the connection
		_, _ = io.Copy(far, response.Body)
		end()
		response.Body.Close()
	}()
	return near, nil
}

// retire ends the tunnel with its last connection.
func (s *streams) retire() {
	s.conn.SetDoNotReuse()
	if s.conn.State().StreamsActive == 0 {
		s.conn.Close()
		return
	}
	go func() { _ = s.conn.Shutdown(context.Background()) }() // ends with the last connection, or with the tunnel
}
