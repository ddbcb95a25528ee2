package cluster

import (
	"bufio"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// TestBadLAN has every node write policies and restart a container while gossip is dropped, delayed, duplicated and
// reordered. No acknowledged change is lost, and all nodes converge.
func TestBadLAN(t *testing.T) {
	fixture := fiveNodes(t)
	ctx := soon(t)
	must(t, fixture.Lose(lab.Gossip, 20, fixture.Names()...))
	for _, n := range []string{"n2", "n4"} {
		must(t, fixture.Bend(ctx, n, lab.Shape{Delay: 15 * time.Millisecond, Jitter: 40 * time.Millisecond, Duplicate: 10}))
	}
	group, work := errgroup.WithContext(ctx)
	for i, n := range fixture.Names() {
		group.Go(func() error {
			for j := range 4 {
				if err := fixture.Apply(work, n, Only(fmt.Sprintf("p%d-%d", i+1, j), "b", "a", "b")); err != nil {
					return err
				}
			}
			return nil
		})
	}
	for _, pod := range []string{"shop/c1", "shop/c5"} {
		group.Go(func() error {
			for range 3 {
				if err := fixture.Detach(work, pod); err != nil {
					return err
				}
				if err := fixture.Attach(work, pod); err != nil {
					return err
				}
			}
			return nil
		})
	}
	must(t, group.Wait())
	begin := time.Now()
	must(t, fixture.Known(ctx))
	for i := range fixture.Names() {
		for j := range 4 {
			must(t, fixture.Holds(ctx, fmt.Sprintf("p%d-%d", i+1, j), true, fixture.Names()...))
		}
	}
	must(t, fixture.AwaitAgreement(ctx))
	t.Logf("of one mind %v after the last of 20 policies and 12 starts and ends, with 20%% of packets lost", time.Since(begin).Round(time.Millisecond))
	must(t, denied(ctx, fixture, "shop/c3", fixture.Addr("shop/b5", true)))
	must(t, allowed(ctx, fixture, "shop/a3", fixture.Addr("shop/b5", true)))
}

// TestParted cuts n1 and n2 from what the others say, for longer than it takes to call a node dead, while
// containers reach each other across. Each side goes on enforcing what it knew and takes writes; when it
// heals all nodes hold all that was written, and of two writes to one policy the same one.
func TestParted(t *testing.T) {
	fixture := fiveNodes(t)
	ctx := soon(t)
	here, there := []string{"n1", "n2"}, []string{"n3", "n4", "n5"}
	must(t, fixture.Apply(ctx, "n1", Only("b", "b", "a"), Only("old", "c", "c")))
	must(t, fixture.Holds(ctx, "old", true, fixture.Names()...))
	must(t, fixture.Cut(lab.Gossip, here, there))
	must(t, fixture.Sees(ctx, "n1", there, "dead"))
	must(t, fixture.Sees(ctx, "n3", here, "dead"))
	must(t, fixture.Sees(ctx, "n1", here, "alive"))
	must(t, fixture.Sees(ctx, "n3", there, "alive"))
	must(t, allowed(ctx, fixture, "shop/a1", fixture.Addr("shop/b4", true)))
	must(t, denied(ctx, fixture, "shop/c1", fixture.Addr("shop/b4", true)))

	must(t, fixture.Apply(ctx, "n2", Only("here", "a", "a"), Only("both", "b", "a")))
	must(t, fixture.Apply(ctx, "n4", Only("there", "a", "a", "b"), Only("both", "b", "a", "b")))
	must(t, fixture.Delete(ctx, "n5", "old"))
	must(t, fixture.Holds(ctx, "here", true, here...))
	must(t, fixture.Holds(ctx, "there", true, there...))
	must(t, fixture.Holds(ctx, "old", false, there...))
	must(t, fixture.Holds(ctx, "old", true, here...))
	must(t, denied(ctx, fixture, "shop/c1", fixture.Addr("shop/a2", true)))
	must(t, denied(ctx, fixture, "shop/c3", fixture.Addr("shop/a5", true)))
	must(t, denied(ctx, fixture, "shop/c4", fixture.Addr("shop/b2", false)))
	must(t, allowed(ctx, fixture, "shop/b3", fixture.Addr("shop/b5", true))) // by "both" of this side

	begin := time.Now()
	must(t, fixture.Heal())
	for name, want := range map[string]bool{"here": true, "there": true, "old": false, "both": true} {
		must(t, fixture.Holds(ctx, name, want, fixture.Names()...))
	}
	must(t, fixture.AwaitAgreement(ctx))
	t.Logf("of one mind %v after it healed", time.Since(begin).Round(time.Millisecond))
	must(t, allowed(ctx, fixture, "shop/b1", fixture.Addr("shop/b2", true))) // "both" as it was written later
}

// TestUnplugged disconnects n5. Its containers stay protected, it accepts a policy, and it receives those of the others
// when it is connected again.
func TestUnplugged(t *testing.T) {
	fixture := fiveNodes(t)
	ctx := soon(t)
	must(t, fixture.Apply(ctx, "n1", Only("b", "b", "a")))
	must(t, fixture.Holds(ctx, "b", true, fixture.Names()...))
	must(t, fixture.Unplug("n5"))
	must(t, fixture.Sees(ctx, "n1", []string{"n5"}, "dead"))
	must(t, denied(ctx, fixture, "shop/c5", fixture.Addr("shop/b5", true)))
	must(t, allowed(ctx, fixture, "shop/a5", fixture.Addr("shop/b5", true)))
	must(t, fixture.Apply(ctx, "n5", Only("mine", "c", "a")))
	must(t, fixture.Apply(ctx, "n1", Only("theirs", "a", "a")))
	must(t, fixture.Plug("n5"))
	must(t, fixture.Holds(ctx, "mine", true, fixture.Names()...))
	must(t, fixture.Holds(ctx, "theirs", true, "n5"))
	must(t, fixture.AwaitAgreement(ctx))
}

// busy keeps opening allowed connections, and records each one that gets no response.
type busy struct {
	end  context.CancelFunc
	wait sync.WaitGroup

	mu    sync.Mutex
	calls int
	lost  []string
}

func keepBusy(fixture *Fixture, pairs [][2]string) *busy {
	ctx, cancel := context.WithCancel(context.Background())
	b := &busy{end: cancel}
	for i, p := range pairs {
		b.wait.Go(func() {
			for ctx.Err() == nil {
				begin := time.Now()
				conn, err := fixture.First(p[0], fixture.Addr(p[1], i%2 == 0))
				if err == nil {
					err = ask(bufio.NewReader(conn), conn, time.Now().Add(time.Minute))
					conn.Close()
				}
				b.mu.Lock()
				b.calls++
				if err != nil {
					b.lost = append(b.lost, fmt.Sprintf("%s to %s at %s: %v", p[0], p[1], begin.Format(time.TimeOnly), err))
				}
				b.mu.Unlock()
				select {
				case <-ctx.Done():
				case <-time.After(25 * time.Millisecond):
				}
			}
		})
	}
	return b
}

// stop returns the number of calls and those that were lost.
func (b *busy) stop() (int, []string) {
	b.end()
	b.wait.Wait()
	return b.calls, b.lost
}
