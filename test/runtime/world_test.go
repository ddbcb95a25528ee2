package runtime

import (
	"bufio"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// world is a namespace outside of the node that counts the clients of port 9999, by address and by the name that they
// send, because Podman and Docker masquerade.
type world struct {
	mu    sync.Mutex
	calls map[string]int
}

func (n *node) namespacePath() string {
	return filepath.Join("/proc", strconv.Itoa(n.init.Process.Pid), "ns/net")
}

func (n *node) worldPath() string {
	return filepath.Join("/proc", strconv.Itoa(n.init.Process.Pid), "root/run/netns/world")
}

// openWorld listens in the world until the test ends.
func (n *node) openWorld() *world {
	n.t.Helper()
	w := &world{calls: map[string]int{}}
	var l net.Listener
	if err := netns.Enter(n.worldPath(), func() (err error) {
		l, err = net.Listen("tcp4", "192.0.2.1:9999")
		return err
	}); err != nil {
		n.t.Fatal(err)
	}
	var routine sync.WaitGroup
	routine.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // closed
			}
			from, _ := netip.ParseAddrPort(c.RemoteAddr().String()) // a TCP address always parses
			w.count(from.Addr().String())
			routine.Go(func() {
				defer c.Close()
				_ = c.SetDeadline(time.Now().Add(time.Second))
				name, _ := bufio.NewReader(c).ReadString('\n') // who says nothing has an address
				w.count(strings.TrimSpace(name))
			})
		}
	})
	n.t.Cleanup(func() { _ = l.Close(); routine.Wait() })
	return w
}

func (w *world) count(who string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls[who]++
}

// received counts the connections from any of the addresses or names.
func (w *world) received(who ...string) (count int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range who {
		count += w.calls[name]
	}
	return count
}
