package daemon

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestDeniedJob: repeats of a denied job that are counted after its end are its own, and no address's.
func TestDeniedJob(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	cart, job := n.pod("cart-1"), n.pod("job-1")
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	d.add(cart, job)
	cart.serve(8080)
	const edge = "shop/job shop/cart TCP/8080"
	denied := uint64(0)
	eventually(t, "the denial is told", func() error {
		d.wantReach("a job", job, cart, 8080, false)
		if denied = d.edges()[edge].Denied; denied == 0 {
			return fmt.Errorf("%+v", d.edges())
		}
		return nil
	})
	d.wantReach("a job", job, cart, 8080, false)
	d.cni(job.request("DEL"))
	eventually(t, "its repeats are counted", func() error {
		got := d.edges()
		if len(got) != 1 || got[edge].Denied <= denied {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
}

// TestFormerOwner: what a pod did that ended at once is its service's, whoever has the address when the record is
// read, and is not learned for who gets the address next; after a restart, too.
func TestFormerOwner(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	cart := n.pod("cart-1")
	d.add(cart)
	cart.serve(8080)
	want := map[string]bool{}
	var last *pod
	for i := range 3 {
		job := n.pod(fmt.Sprintf("job%c-1", 'a'+i))
		d.add(job)
		n.must(job.reaches(cart.v4, 8080))
		d.cni(job.request("DEL"))
		want[fmt.Sprintf("shop/job%c shop/cart TCP/8080", 'a'+i)] = true
		last = job
	}
	check := func(when string) {
		t.Helper()
		eventually(t, when, func() error {
			got := d.edges()
			if len(got) != len(want) {
				return fmt.Errorf("%d edges: %+v", len(got), got)
			}
			for e := range want {
				if got[e].Count == 0 {
					return fmt.Errorf("%s is not among %+v", e, got)
				}
			}
			return nil
		})
	}
	check("they have ended")
	d.stop()
	d = n.start()
	check("after a restart")

	yaml, err := d.client.Generate(ctx, "", "", "")
	n.must(err)
	if strings.Contains(yaml, last.v4.String()) {
		t.Errorf("an address is written into policy:\n%s", yaml)
	}
	d.apply("enforce", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	n.must(exec.Command("ip", "netns", "del", last.nsName).Run())
	next := n.podAt("bad-1", last.v4, last.v6)
	d.add(next)
	d.wantReach("the next pod at that address", next, cart, 8080, false)
	eventually(t, "its denial is told as its own", func() error {
		if e := d.edges()["shop/bad shop/cart TCP/8080"]; e.Denied == 0 {
			return fmt.Errorf("%+v", d.edges())
		}
		return nil
	})
}
