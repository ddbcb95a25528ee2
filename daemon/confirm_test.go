package daemon

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// cutting is a change that cuts web off from cart, to be confirmed.
func cutting(within string) api.ApplyRequest {
	return api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "nobody")}, Mode: "enforce", ConfirmWithin: within}
}

func (p *process) wantReach(when string, from, to *pod, port int, want bool) {
	p.n.t.Helper()
	if err := from.reaches(to.v4, port); (err == nil) != want {
		p.n.t.Errorf("%s: %s reaches %s: %v; want it: %t", when, from.name, to.name, err, want)
	}
}

func (p *process) pending() *api.Pending {
	p.n.t.Helper()
	s, err := p.client.Status(ctx)
	p.n.must(err)
	return s.Pending
}

// undone waits until nothing of a change is left that cut web off from cart.
func (p *process) undone(when string, web, cart *pod) {
	p.n.t.Helper()
	eventually(p.n.t, when, func() error {
		if pending, rows := p.pending(), p.rows(); pending != nil || rows != "" {
			return fmt.Errorf("it waits: %+v, active %q", pending, rows)
		}
		return web.reaches(cart.v4, 8080)
	})
}

// state is what the policy history says of a generation.
func (p *process) state(n uint64) string {
	p.n.t.Helper()
	g, err := p.client.Generation(ctx, n)
	p.n.must(err)
	return g.State
}

// TestConfirm: a change that nobody confirms in time is undone, with the modes that came with it; one
// that is confirmed stays.
func TestConfirm(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	cart.serve(8080)
	r := d.do(cutting("1h"))
	if r.Pending == nil || r.Pending.Generation != 1 || r.Pending.Seconds <= 3000 || r.Pending.Seconds > 3600 || r.Workloads != 2 {
		t.Fatalf("applied: %+v", r)
	}
	d.wantReach("while it waits", web, cart, 8080, false)
	d.refuses(api.ApplyRequest{Files: []api.File{fixture.Allowing("b", "web")}}, api.Conflict, "generation 1 of ", "waits for confirmation until", "policy confirm", "bulkhead undo")
	d.refuses(api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "cart"}}}, api.Conflict, "waits for confirmation")
	d.refuses(api.ApplyRequest{Do: api.DoRollback, Generation: number64(1)}, api.Conflict, "waits for confirmation")
	if _, err := d.client.Confirm(ctx, api.ConfirmRequest{Generation: 2}); !api.HasCode(err, api.Conflict) {
		t.Errorf("confirm of another generation: %v", err)
	}
	d.do(api.ApplyRequest{Do: api.DoRollback, Pending: 1})

	late := d.do(cutting("1s")).Generation
	d.undone("nobody confirms", web, cart)
	if m, err := d.client.Modes(ctx); err != nil || m[1].Service != "shop/cart" || m[1].Mode != "learn" {
		t.Errorf("modes %+v, %v", m, err)
	}
	if s := d.state(late); s != "rolled back" {
		t.Errorf("generation %d is %q", late, s)
	}
	if _, err := d.client.Confirm(ctx, api.ConfirmRequest{}); !api.HasCode(err, api.Conflict) || err.Error() != fmt.Sprintf("generation %d was rolled back: it was not confirmed in time, or was declined", late) {
		t.Errorf("too late: %v", err)
	}

	var confirmed uint64
	for _, within := range []string{"1s", "10s", "60s"} { // as long as the machine needs to confirm in time
		confirmed = d.do(cutting(within)).Generation
		c, err := d.client.Confirm(ctx, api.ConfirmRequest{Generation: confirmed})
		if err == nil && c.Generation == confirmed {
			span, err := time.ParseDuration(within)
			n.must(err)
			time.Sleep(span + 500*time.Millisecond) // past the deadline
			break
		}
		if within == "60s" || !api.HasCode(err, api.Conflict) {
			t.Fatalf("confirm: %+v, %v", c, err)
		}
		d.undone("too late", web, cart)
	}
	d.wantReach("confirmed", web, cart, 8080, false)
	if s := d.state(confirmed); s != "confirmed" {
		t.Errorf("generation %d is %q", confirmed, s)
	}

	// Not wanted: undone at once, and what came meanwhile stays.
	d.do(api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}, Mode: "learn", ConfirmWithin: "1h"})
	d.mode("shop/web", "alert")
	d.wantReach("the next", web, cart, 8080, true)
	d.refuses(api.ApplyRequest{Do: api.DoRollback, Pending: confirmed}, api.Conflict, fmt.Sprintf("generation %d is confirmed already; nothing was undone", confirmed))
	if r := d.do(api.ApplyRequest{Do: api.DoRollback, Pending: confirmed + 1}); r.Pending != nil || len(r.Changed) != 1 {
		t.Errorf("not wanted: %+v", r)
	}
	d.wantReach("not wanted", web, cart, 8080, false)
	d.wantRows("not wanted", "cart=nobody")
	if m, err := d.client.Modes(ctx); err != nil || m[2].Service != "shop/web" || m[2].Mode != "alert" {
		t.Errorf("modes %+v, %v", m, err)
	}
	d.refuses(cutting("1ms"), api.BadRequest, `confirmWithin "1ms": want a duration of 1s to 24h0m0s`)
	d.refuses(cutting("soon"), api.BadRequest, `confirmWithin "soon"`)
}

// TestConfirmAcrossCrashes verifies that a deadline survives a crash at any time. One that passed while the daemon was
// down takes effect before the first workload is reconciled.
func TestConfirmAcrossCrashes(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	cart.serve(8080)

	d.do(cutting("1h"))
	d.kill()
	d.wantReach("while no daemon runs", web, cart, 8080, false)
	d = n.start()
	if p := d.pending(); p == nil || p.Seconds > 3600 || p.Generation != 1 {
		t.Errorf("after a crash before the deadline: %+v", p)
	}
	d.wantReach("before the deadline", web, cart, 8080, false)
	d.do(api.ApplyRequest{Do: api.DoRollback, Pending: 1})

	for _, within := range []time.Duration{time.Second, 10 * time.Second, time.Minute} {
		began := time.Now()
		late := d.do(cutting(within.String())).Generation
		answered := time.Now()
		d.kill()
		if time.Since(began) > within && within < time.Minute { // the machine was too slow to kill it in time
			d = n.start()
			d.undone("after the deadline", web, cart)
			continue
		}
		time.Sleep(time.Until(answered.Add(within + 200*time.Millisecond)))
		d.wantReach("past the deadline, while no daemon runs", web, cart, 8080, false)
		d = n.start() // is ready only when all workloads hold what is wanted
		d.wantReach("at once after the start", web, cart, 8080, true)
		if s := d.state(late); s != "rolled back" {
			t.Errorf("generation %d is %q", late, s)
		}
		d.undone("past the deadline", web, cart)
		break
	}

	// Whenever it dies around the call and the deadline, in the end nothing of the change is left.
	random := rand.New(rand.NewPCG(3, 4))
	for range 6 {
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = d.client.Apply(ctx, cutting("1s"))
		}()
		time.Sleep(time.Duration(random.IntN(1200)) * time.Millisecond)
		d.kill()
		<-done
		d = n.start()
		d.undone("killed", web, cart)
	}
}

// TestConfirmOnFullDisk: a full disk keeps nothing active that was not confirmed, and the store follows
// when there is room again.
func TestConfirmOnFullDisk(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	state := filepath.Join(n.dir, "state")
	n.must(os.Mkdir(state, 0o700))
	n.must(unix.Mount("none", state, "tmpfs", 0, "size=2m"))
	t.Cleanup(func() { _ = unix.Unmount(state, unix.MNT_DETACH) })
	d := n.start()
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	cart.serve(8080)
	// The policy history keeps the text that goes: bbolt wants new pages for it, beside those that are free.
	second := fixture.Allowing("cart", "nobody")
	second.Data = strings.Repeat("# "+strings.Repeat("x", 100)+"\n", 2000) + second.Data
	d.apply("enforce", fixture.Allowing("cart", "web"))
	d.do(api.ApplyRequest{Files: []api.File{second}, ConfirmWithin: "5s"})
	filler := filepath.Join(state, "filler")
	f, err := os.Create(filler)
	n.must(err)
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
	f.Close()
	eventually(t, "undone", func() error { return web.reaches(cart.v4, 8080) })
	s, err := d.client.Status(ctx)
	n.must(err)
	if text := strings.Join(s.Warnings, "\n"); s.Pending == nil || !strings.Contains(text, "it is undone, which is not stored yet") {
		t.Fatalf("the store found room all the same: %+v %s", s.Pending, text)
	}
	n.must(os.Remove(filler))
	eventually(t, "stored", func() error {
		if p := d.pending(); p != nil {
			return fmt.Errorf("still pending: %+v", p)
		}
		return nil
	})
	d.kill()
	d = n.start()
	d.wantReach("after a restart", web, cart, 8080, true)
	if s := d.state(2); s != "rolled back" {
		t.Errorf("generation 2 is %q", s)
	}
}
