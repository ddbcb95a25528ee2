package clusterconn

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// echo returns a daemon that responds with its name and the request's body. At /endless it sends until the client leaves.
func echo(t *testing.T, name string) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, err := fmt.Fprintf(w, "%s%s", name, body)
		for r.URL.Path == "/endless" && err == nil {
			_, err = w.Write(make([]byte, 1<<16))
		}
	}))
	t.Cleanup(server.Close)
	return server
}

func clientOf(t *testing.T, daemons map[string]container) *http.Client {
	url := (&apiServer{namespace: defaultNamespace, daemons: daemons}).start(t)
	c := &http.Client{Transport: NewDaemon(New(Options{Kubeconfig: livetest.Kubeconfig(t, url)}, "test"), "", "v2")}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

func post(c *http.Client, body string) string {
	response, err := c.Post("http://daemon/", "text/plain", strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

func TestConnectionsShareATunnel(t *testing.T) {
	server := echo(t, "a")
	older := func(stdin io.Reader, stdout, _ io.Writer) {
		fmt.Fprintln(stdout, `{"protocol":1,"version":"v1"}`)
		if socket, err := dialer(server)(); err == nil {
			_ = relay(socket, stdin, stdout)
		}
	}
	for name, run := range map[string]container{"current": tunnelTo(server, "v2"), "older": older} {
		t.Run(name, func(t *testing.T) {
			var tunnels atomic.Int32
			var running sync.WaitGroup
			c := clientOf(t, map[string]container{"a": func(stdin io.Reader, stdout, stderr io.Writer) {
				running.Add(1)
				defer running.Done()
				tunnels.Add(1)
				run(stdin, stdout, stderr)
			}})

			unread, err := c.Get("http://daemon/endless")
			if err != nil {
				t.Fatal(err)
			}
			var requests sync.WaitGroup
			for i := range 4 {
				requests.Go(func() {
					body := strings.Repeat(fmt.Sprint(i), i*streamWindow)
					if got := post(c, body); got != "a"+body {
						t.Errorf("request %d: got %d bytes (%.100s), want %d", i, len(got), got, len(body)+1)
					}
				})
			}
			requests.Wait()
			if got := tunnels.Load(); (got == 1) != (name == "current") {
				t.Errorf("got %d tunnels", got)
			}

			unread.Body.Close()
			if c.CloseIdleConnections(); name == "current" {
				running.Wait()
			}
		})
	}
}

func TestRetiredTunnelEndsWithItsLastConnection(t *testing.T) {
	run := tunnelTo(echo(t, "a"), "v2")
	var ended atomic.Bool
	c := clientOf(t, map[string]container{"a": func(stdin io.Reader, stdout, stderr io.Writer) {
		defer ended.Store(true)
		run(stdin, stdout, stderr)
	}})
	open, err := c.Get("http://daemon/endless")
	if err != nil {
		t.Fatal(err)
	}

	c.CloseIdleConnections()
	if _, err := io.CopyN(io.Discard, open.Body, tunnelWindow); err != nil {
		t.Fatalf("the open connection has failed: %v", err)
	}
	open.Body.Close()
	if !wait.Within(silence/2, ended.Load) {
		t.Error("the tunnel is still open")
	}
}

func TestTunnelMovesWhenItsDaemonStops(t *testing.T) {
	a := echo(t, "a")
	c := clientOf(t, map[string]container{"a": tunnelTo(a, "v2"), "b": tunnelTo(echo(t, "b"), "v2")})
	a.Config.SetKeepAlivesEnabled(false) // the next request cannot meet a connection that is about to end
	before := post(c, "")
	a.Close()
	if got := before + post(c, ""); got != "ab" {
		t.Errorf("got %q, want a response from each daemon", got)
	}
}

func TestTunnelServesAnOlderPlugin(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	go tunnelTo(echo(t, "a"), "v2")(far, far, io.Discard)

	reader := bufio.NewReader(near)
	hello, _ := reader.ReadString('\n')
	fmt.Fprint(near, "GET / HTTP/1.1\r\nHost: daemon\r\n\r\n")
	response, err := http.ReadResponse(reader, nil)
	if err != nil || response.StatusCode != http.StatusOK || !strings.HasPrefix(hello, `{"protocol":1,`) {
		t.Errorf("got %q and %v, %v; want protocol 1 and a response", hello, response, err)
	}
}
