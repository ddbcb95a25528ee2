package identity

import (
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"
)

// TestConcurrent runs updates, address lookups and view readers concurrently for the race detector.
func TestConcurrent(t *testing.T) {
	ix := NewIndex("n1")
	var group sync.WaitGroup
	for g := range 4 {
		group.Go(func() { // ends after its rounds, and the test waits for it
			for i := range 100 {
				id := fmt.Sprintf("%d-%d", g, i%10)
				a := netip.AddrFrom4([4]byte{10, 0, 0, byte(i % 40)})
				ix.Upsert(Workload{ID: id, Namespace: "x", Name: id, Source: SourceCNI, Addrs: []netip.Addr{a}, Labels: Labels{"app": "a"}})
				ix.Name(a, time.Now())
				v := ix.View()
				v.Peer(a)
				v.World()
				v.Labelled("app", "a")
				if i%3 == 0 {
					ix.Withdraw(id, SourceCNI)
				}
			}
		})
	}
	group.Wait()
	checkView(t, ix.View())
}

// checkView checks the invariants of a view.
func checkView(t *testing.T, v *View) {
	t.Helper()
	n := 0
	for i, w := range v.Workloads {
		if i > 0 && v.Workloads[i-1].ID >= w.ID {
			t.Fatal("workloads are not sorted")
		}
		if !w.HostNetwork {
			for _, a := range w.Addrs {
				n++
				if v.Owner(a) != w {
					t.Fatalf("%s has %s, which Owner gives to %v", w.ID, a, v.Owner(a))
				}
			}
		}
	}
	owned := 0
	for range v.Owned() {
		owned++
	}
	if n != owned {
		t.Fatalf("%d addresses of workloads, %d owned", n, owned)
	}
}
