package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/holder"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// holder starts one, which ends with the test, and gives its socket.
func (n *node) holder() string {
	n.t.Helper()
	path := filepath.Join(n.dir, "holder.sock")
	h, err := holder.Listen(path, slog.New(slog.DiscardHandler))
	n.must(err)
	life, end := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- h.Run(life) }()
	n.t.Cleanup(func() {
		end()
		if err := <-served; err != nil {
			n.t.Error(err)
		}
	})
	return path
}

// held counts the sockets in a holder: one for each workload, and the node's.
func (n *node) held(path string) int {
	n.t.Helper()
	c, err := holder.Dial(path)
	n.must(err)
	defer c.Close()
	list, err := c.List()
	n.must(err)
	for _, f := range list {
		n.must(f.Close())
	}
	return len(list)
}

// TestHolder: while the daemon is dead, root in a container cannot be rid of the rules either, and the
// next daemon finds them as they were.
func TestHolder(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	path := n.holder()
	lines := []string{"defaultMode: enforce", "holder: " + path}
	d := n.start(lines...)
	web, cart, bad := n.pod("web-1"), n.pod("cart-1"), n.pod("bad-1")
	d.add(web, cart, bad)
	cart.serve(8080)
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})

	var tries, leaks atomic.Int64
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
			}
			for _, args := range [][]string{{"flush", "ruleset"}, {"delete", "table", "inet", "bulkhead"}} {
				_ = exec.Command("ip", append([]string{"netns", "exec", cart.nsName, "nft"}, args...)...).Run()
				tries.Add(1)
			}
			if bad.knock(cart.v4, 8080) == nil {
				leaks.Add(1)
			}
		}
	}()
	for range 4 {
		d.kill()
		was := tries.Load()
		n.soon("he tries meanwhile", func() (any, bool) {
			got := tries.Load()
			return got, got >= was+6
		})
		if out, err := exec.Command("ip", "netns", "exec", cart.nsName, "nft", "list", "table", "inet", "bulkhead").CombinedOutput(); err != nil {
			t.Errorf("the rules are gone while the daemon is away: %s", out)
		}
		d = n.start(lines...)
	}
	close(stop)
	<-stopped
	if leaks.Load() > 0 {
		t.Errorf("of %d tries %d got through", tries.Load(), leaks.Load())
	}
	n.must(web.reaches(cart.v4, 8080))

	if got := n.held(path); got != 4 {
		t.Errorf("%d sockets are held, want 4", got)
	}
	d.cni(bad.request("DEL"))
	if got := n.held(path); got != 3 {
		t.Errorf("%d sockets are held after a DEL, want 3", got)
	}
}

// TestHolderComesLater: a holder that starts after the daemon gets the sockets at once, and nobody was warned.
func TestHolderComesLater(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	began := time.Now()
	d := n.start("holder: " + filepath.Join(n.dir, "holder.sock"))
	d.add(n.pod("web-1"))
	warned := func() bool {
		s, err := d.client.Status(t.Context())
		n.must(err)
		return strings.Contains(strings.Join(s.Warnings, "\n"), "no holder")
	}
	if warned() && time.Since(began) < dataplane.HolderWait {
		t.Error("warned before the holder can be there")
	}
	path := n.holder()
	eventually(t, "the socket is held", func() error {
		if held := n.held(path); held != 2 {
			return fmt.Errorf("%d sockets are held", held)
		}
		return nil
	})
	if warned() {
		t.Error("warned of a holder that is there")
	}
}

// TestTrafficWhileDown verifies that the next daemon learns and reports the traffic that the kernel saw while none ran,
// without repeating what the previous one knew.
func TestTrafficWhileDown(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	lines := []string{"defaultMode: learn", "holder: " + n.holder()}
	d := n.start(lines...)
	web, cart, bad := n.pod("web-1"), n.pod("cart-1"), n.pod("bad-1")
	d.add(web, cart, bad)
	cart.serve(8080)
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	d.mode("shop/cart", "enforce")
	n.must(web.reaches(cart.v4, 8080))
	const known, missed, denied = "shop/web shop/cart TCP/8080", "shop/cart shop/web TCP/7070", "shop/bad shop/cart TCP/9090"
	eventually(t, known, func() error {
		return d.sees(known)
	})
	d.stop()
	before := time.Now()
	web.serve(7070)
	n.must(cart.reaches(web.v4, 7070))
	if bad.reaches(cart.v4, 9090) == nil {
		t.Error("the rules went with the daemon")
	}
	after := time.Now()
	d = n.start(lines...)
	a := d.wantAlert(alert.DeniedBy, "of what was denied meanwhile", func(a alert.Alert) bool { return a.Client.Workload == "shop/bad-1" && a.Port == 9090 })
	if a.First.Before(before.Add(-time.Second)) || a.First.After(after.Add(time.Second)) {
		t.Errorf("told as of %v; it was between %v and %v", a.First, before, after)
	}
	eventually(t, "both calls, which the alert does not wait for", func() error {
		if got := d.edges(); got[missed].Count == 0 || got[denied].Denied == 0 {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
	edges := d.edges()
	if edges[missed].Count != 1 || edges[denied].Denied == 0 {
		t.Errorf("%s: %+v, %s: %+v", missed, edges[missed], denied, edges[denied])
	}
	if got := edges[known].Count; got != 1 {
		t.Errorf("%s is counted %d times", known, got)
	}
}
