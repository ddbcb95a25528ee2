package daemon

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestRelease: an operator whose daemon does not start is not locked out, whatever was lost with it; and
// the next daemon takes hold again.
func TestRelease(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name         string
		held, stored bool // what is there: a holder, the daemon's state
	}{{"all there", true, true}, {"state lost", true, false}, {"no holder", false, true}, {"both lost", false, false}} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t)
			lines := []string{"defaultMode: enforce", `holder: ""`}
			if c.held {
				lines[1] = "holder: " + n.holder()
			}
			d := n.start(lines...)
			web, cart, bad := n.pod("web-1"), n.pod("cart-1"), n.pod("bad-1")
			d.add(web, cart, bad)
			cart.serve(8080)
			d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
			config := filepath.Join(n.dir, "bulkheadd.yaml")
			if early := n.spawn(config, "release"); early.ended() == nil || !strings.Contains(early.out.String(), "bulkhead mode --all learn") {
				t.Errorf("while the daemon runs: %s", early.out)
			}
			d.kill()
			if bad.reaches(cart.v4, 8080) == nil {
				t.Fatal("the rules went with the daemon, or before")
			}
			args := []string{"release"}
			if !c.stored {
				n.must(os.WriteFile(filepath.Join(n.dir, "state", "state.db"), []byte("torn"), 0o600))
				if !c.held {
					args = append(args, web.path(), cart.path(), bad.path())
				}
			}
			r := n.spawn(config, args...)
			if err := r.ended(); (err == nil) != c.stored || !strings.Contains(r.out.String(), "3 workloads and 3 guards released") {
				t.Errorf("%v: %s", err, r.out)
			}
			n.must(bad.reaches(cart.v4, 8080))
			for _, path := range []string{web.path(), cart.path(), bad.path(), "/run/netns/" + n.name} {
				if left, err := exec.Command("nsenter", "--net="+path, "nft", "list", "tables").CombinedOutput(); err != nil || len(left) > 0 {
					t.Errorf("left in %s: %s %v", path, left, err)
				}
			}
			if !c.stored {
				return
			}
			open, err := bad.dial(cart.v4, 8080)
			n.must(err)
			defer open.Close()
			n.start(lines...)
			if bad.reaches(cart.v4, 8080) == nil {
				t.Error("the next daemon enforces nothing")
			}
			n.must(web.reaches(cart.v4, 8080))
			n.must(open.SetDeadline(soon()))
			if _, err := open.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("a connection of the time between was not ended: %v", err)
			}
		})
	}
}
