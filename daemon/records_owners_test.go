package daemon

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// callsInto returns the connections that a service has recorded, by client.
func (p *process) callsInto(service string) map[string]uint64 {
	r, err := p.client.Records(ctx, api.RecordQuery{Kind: api.RecordCalls, Service: service, Direction: "ingress"})
	p.n.must(err)
	counts := map[string]uint64{}
	for _, f := range r.Calls {
		counts[f.Client] += f.Count
	}
	return counts
}

func TestRecordsFollowTheOwnersOfAnAddress(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d, cart := n.start(), n.pod("cart-1")
	d.add(cart)
	cart.serve(8080)

	want := map[string]uint64{}
	job := n.pod("first-1")
	for i, next := range []string{"second-1", "third-1", "fourth-1", "fifth-1", ""} {
		d.add(job)
		for range i + 2 {
			n.must(job.reaches(cart.v4, 8080))
		}
		want["shop/"+strings.TrimSuffix(job.name, "-1")] = uint64(i + 2)
		d.cni(job.request("DEL"))
		if next != "" {
			n.in(n.name, "ip", "link", "del", job.host)
			n.in(cart.nsName, "ip", "neigh", "flush", "all")
			job = n.podAt(next, job.v4, job.v6)
		}
	}
	n.soon(fmt.Sprint("the calls ", want), func() (any, bool) {
		got := d.callsInto("shop/cart")
		return got, maps.Equal(got, want)
	})
}

func TestRecordsOmitTheProxy(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d, host := n.start(), n.asPod()
	db, outside := n.routed("db-1"), n.routed("outside-1")
	db.serve(5432)
	host.serve(15432)
	d.publishDB(db, "ingress: [{}]")
	d.awaitEnforced(db)

	for range 3 { // as through the proxy
		n.must(outside.reaches(n.v4(1), 15432))
		n.must(host.reaches(db.v4, 5432))
	}
	want := map[string]uint64{outside.v4.String(): 3}
	n.soon("only the outside client", func() (any, bool) {
		got := d.callsInto("default/db")
		return got, maps.Equal(got, want)
	})

	for range 2 {
		n.must(host.reaches(n.v4(1), 15432))
		n.must(host.reaches(db.v4, 5432))
		want["node"]++
		n.soon("the calls of the host", func() (any, bool) {
			got := d.callsInto("default/db")
			return got, maps.Equal(got, want)
		})
	}
}

func TestSwitchWithoutDaemonIsRecorded(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	lines := []string{"defaultMode: enforce"}
	d, cart, bad := n.victim(lines...)
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
	d.stop()
	wantRemoval := func(want bool) {
		t.Helper()
		if out, err := n.useSwitch("--check"); err != nil || strings.Contains(out, `"removal"`) != want {
			t.Errorf("the check prints %s, %v; want a removal: %t", out, err, want)
		}
	}
	wantRemoval(false)

	since := time.Now()
	n.mustSwitch()
	opened := time.Now()
	n.mustSwitch("--lift")
	n.mustSwitch()
	n.mustSwitch("--lift")
	wantRemoval(true)
	n.must(bad.reaches(cart.v4, 8080))
	passed := time.Now()

	d = n.start(lines...)
	d.awaitSwitch(false)
	wantRemoval(false)
	isCart := func(service string) bool { return service == "shop/cart" }
	x, err := past.ExposureOf(ctx, d.client.Records, past.Selection{Since: since, Until: time.Now(), Includes: isCart})
	n.must(err)
	covers := func(p past.Period) bool { return p.Status == past.Open && p.From.Before(opened) && p.To.After(passed) }
	if s := x.Services[0]; !slices.ContainsFunc(s.Periods, covers) || len(s.Changes) == 0 || s.Changes[0].Who != "alice" || s.Changes[0].Time.After(opened) {
		t.Errorf("got %+v; want an open period from %v to %v, and a change by alice at its start", s, opened, passed)
	}
}
