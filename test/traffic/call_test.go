package traffic

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// The outcomes of a call, besides the name of the pod that answered.
const refused, lost = "(refused)", "(lost)"

// shortWait is the timeout of a call that may be dropped. Such calls are repeated, so a slow answer fails no test.
const shortWait = 100 * time.Millisecond

type call struct {
	client, network string
	to              netip.AddrPort
}

func (c call) String() string { return fmt.Sprintf("%s → %s %s", c.client, c.network, c.to) }

// calls lists the TCP and UDP calls to both addresses of a pod or Service.
func calls(client string, addr func(v6 bool) netip.AddrPort) []call {
	return []call{{client, "tcp", addr(false)}, {client, "tcp", addr(true)}, {client, "udp", addr(false)}, {client, "udp", addr(true)}}
}

// connection is an open call.
type connection struct {
	net.Conn
	call
	server string
}

// dial returns the outcome of a call, and its connection if a pod answered.
func (c *cluster) dial(x call, wait time.Duration) (*connection, string) {
	conn := &connection{call: x}
	err := c.Inside(x.client, func() (err error) {
		for err = unix.EADDRINUSE; errors.Is(err, unix.EADDRINUSE); {
			d := net.Dialer{Timeout: wait, LocalAddr: c.nextSource(x)}
			conn.Conn, err = d.Dial(x.network, x.to.String())
		}
		return err
	})
	if err == nil {
		if conn.server, err = conn.echo(wait); err == nil {
			return conn, conn.server
		}
		conn.Close()
	}
	if errors.Is(err, unix.ECONNREFUSED) {
		return nil, refused
	}
	return nil, lost
}

// nextSource returns the client ports in turn. A random port could match an old conntrack entry, and so an old backend.
func (c *cluster) nextSource(x call) net.Addr {
	const first, count = 32768, 28000
	c.portsMu.Lock()
	defer c.portsMu.Unlock()
	key := x.client + x.network
	c.ports[key]++
	port := first + c.ports[key]%count
	if x.network == "udp" {
		return &net.UDPAddr{Port: port}
	}
	return &net.TCPAddr{Port: port}
}

func (c *cluster) try(x call, wait time.Duration) string {
	conn, outcome := c.dial(x, wait)
	if conn != nil {
		conn.Close()
	}
	return outcome
}

// echo sends one line and returns the name of the pod that answers.
func (c *connection) echo(wait time.Duration) (string, error) {
	if err := c.SetDeadline(time.Now().Add(wait)); err != nil {
		return "", err
	}
	if _, err := c.Write([]byte("x\n")); err != nil {
		return "", err
	}
	buf := make([]byte, 128)
	n, err := c.Read(buf)
	name, _, _ := strings.Cut(strings.TrimPrefix(string(buf[:n]), "shop/"), " ")
	return name, err
}

// alive returns an error unless the connection still reaches its server.
func (c *connection) alive(wait time.Duration) error {
	if name, err := c.echo(wait); err != nil || name != c.server {
		return fmt.Errorf("open connection %s at %s: answered by %q, error %v", c.call, c.server, name, err)
	}
	return nil
}

// connect repeats a call until the proxy chooses the given pod.
func (c *cluster) connect(x call, server string) (conn *connection) {
	c.t.Helper()
	eventually(c.t, func() error {
		var outcome string
		if conn, outcome = c.dial(x, shortWait); outcome == server {
			return nil
		} else if conn != nil {
			conn.Close()
		}
		return fmt.Errorf("%s: %s, want %s", x, outcome, server)
	})
	return conn
}

// outcomes repeats a call until it has had all the expected outcomes or an unexpected one, and returns them sorted.
// Unless a loss is expected, a single lost call counts.
func (c *cluster) outcomes(x call, expected []string) []string {
	wait, copies := patience, 1
	if slices.Contains(expected, lost) {
		wait, copies = shortWait, 4*len(expected)-2
	}
	seen := map[string]bool{}
	for end := time.Now().Add(patience); len(seen) < len(expected) && time.Now().Before(end); {
		results := make([]string, copies)
		var wg sync.WaitGroup
		for i := range results {
			wg.Go(func() { results[i] = c.try(x, wait) })
		}
		wg.Wait()
		for _, r := range results {
			seen[r] = true
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// expect checks that each call has exactly the given outcomes.
func (c *cluster) expect(list []call, want ...string) {
	c.t.Helper()
	slices.Sort(want)
	must(c.t, each(list, func(x call) error {
		if got := c.outcomes(x, want); !slices.Equal(got, want) {
			return fmt.Errorf("%s: %v, want %v", x, got, want)
		}
		return nil
	}))
}

// each runs f concurrently for all items.
func each[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, x := range items {
		wg.Go(func() { errs[i] = f(x) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
