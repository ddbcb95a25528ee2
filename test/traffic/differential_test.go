package traffic

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

const (
	callsPerEvent = 24
	maxOpen       = 32 // connections that are kept across events
)

// differentialPolicies has an isolated client, a client with only a deny rule, and an isolated server.
const differentialPolicies = `
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web, namespace: shop}, spec: {
 podSelector: {matchLabels: {app: web}}, policyTypes: [Egress],
 egress: [{to: [{podSelector: {matchLabels: {track: stable}, matchExpressions: [{key: app, operator: In, values: [api, db, steady]}]}}]}]}}
---
{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: batch, namespace: shop}, spec: {
 podSelector: {matchLabels: {app: batch}}, egress: [{action: Deny, to: [{podSelector: {matchLabels: {track: next}}}]}]}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop}, spec: {
 podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}}
---
{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: rogue, namespace: shop}, spec: {
 podSelector: {matchLabels: {app: rogue}}, egress: [{action: Deny, to: [{podSelector: {matchLabels: {app: idle}}}]}]}}`

// allows restates differentialPolicies, so that the test does not depend on Bulkhead's evaluator.
func (d *differential) allows(client, server string) bool {
	s := d.objects.pod(server)
	switch {
	case d.mode != "enforce":
		return true
	case d.objects.pod(client).app == "web":
		return s.track == "stable"
	}
	return s.track != "next" && s.app != "db"
}

// differential runs the same objects in two clusters.
type differential struct {
	t               *testing.T
	random          *rand.Rand
	objects         *objects
	plain, bulkhead *cluster
	mode            string
	open            [][2]*connection // the same call in plain and in bulkhead
	proxy           sync.Mutex       // held while the lab replaces its NAT rules, which may lose a packet

	compared, denied, kept, ended, during int
}

// TestDifferential applies the same random events and calls to a cluster without Bulkhead and to one with it. The
// outcomes must be equal in learn and alert mode, and may differ in enforce mode only where policy denies. The
// outputs of the daemons must agree with the packets. It runs one round, or as many as fit in BULKHEAD_BUDGET.
func TestDifferential(t *testing.T) {
	t.Parallel()
	var budget time.Duration
	if text := os.Getenv("BULKHEAD_BUDGET"); text != "" {
		var err error
		budget, err = time.ParseDuration(text)
		must(t, err)
	}
	o := differentialObjects()
	d := &differential{t: t, random: rand.New(rand.NewPCG(testseed.Get(t), 0)), objects: o,
		plain: up(t, o, "", lab.Options{NoBulkhead: true}), bulkhead: up(t, o, differentialPolicies, lab.Options{Mode: "learn", Config: quarantineRogue})}
	for end := time.Now().Add(budget); d.compared == 0 || time.Now().Before(end); {
		for _, d.mode = range []string{"learn", "alert", "enforce", "enforce"} {
			d.step(func() { d.bulkhead.setMode(d.mode) })
			events := []func(){d.scale, d.changeTrack, d.changeApp, d.changeReadiness, d.changeService, d.restart, d.smallLimit}
			order := d.random.Perm(len(events))
			if d.mode != "enforce" {
				order = order[:3]
			}
			for _, i := range order {
				d.step(events[i])
			}
		}
		d.faults()
	}
	t.Logf("%d calls compared, %d with denials; %d calls during events; open connections: %d checks passed, %d ended by policy",
		d.compared, d.denied, d.during, d.kept, d.ended)
	if d.denied == 0 || d.kept == 0 || d.during == 0 {
		t.Error("the run did not cover denials, open connections and calls during events")
	}
}

// The first pods of differentialObjects are its clients, and the last ones change.
const clientCount, fixedCount = 3, 6

func differentialObjects() *objects {
	o := &objects{pods: []*pod{
		{name: "web-1", app: "web"}, {name: "web-2", app: "web"}, {name: "batch", app: "batch"}, {name: "steady", app: "steady"}, {name: "idle", app: "idle"},
		{name: "rogue", app: "rogue"},
		{name: "a", app: "api"}, {name: "b", app: "api"}, {name: "c", app: "api"}, {name: "d", app: "db"},
	}}
	for i, p := range o.pods {
		p.track, p.node, p.number = "stable", 1+i%2, 10+i
	}
	o.services = []*service{{name: "steady", app: "steady", number: 1}, {name: "api", app: "api", number: 2},
		{name: "db", app: "db", number: 3}, {name: "manual", endpoint: o.pod("a"), number: 4}}
	return o
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }

// step runs an event under traffic, and compares the clusters afterward.
func (d *differential) step(event func()) {
	var steady []call // allowed whatever the event does
	for _, p := range d.objects.pods[:clientCount] {
		steady = slices.Concat(steady, calls(p.name, d.objects.services[0].addr), calls(p.name, d.objects.pod("steady").addr))
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; !d.t.Failed(); d.during++ {
			select {
			case <-stop:
				return
			case <-time.After(10 * time.Millisecond):
			}
			x := steady[d.during%len(steady)]
			d.proxy.Lock()
			if got := d.bulkhead.try(x, patience); got != "steady" {
				d.t.Errorf("during the event, %s: %s", x, got)
			}
			d.proxy.Unlock()
		}
	})
	defer wg.Wait()
	defer close(stop)
	event()
	d.compare()
	d.compareOutputs(nodes, confirmed)
}

// sample is a call with the outcomes that the objects predict without Bulkhead.
type sample struct {
	call
	outcomes []string
}

func (d *differential) sample() sample {
	client := pick(d.random, d.objects.pods[:clientCount]).name
	if p := pick(d.random, d.objects.pods[fixedCount:]); !p.deleted && d.random.IntN(3) == 0 {
		return sample{pick(d.random, calls(client, p.addr)), []string{p.name}}
	}
	s := pick(d.random, d.objects.services)
	outcomes := d.objects.backends(s)
	if len(outcomes) == 0 && s.endpoint != nil {
		return d.sample() // with neither a selector nor endpoints, the verdict depends on what the daemon has seen since it started
	}
	if len(outcomes) == 0 {
		outcomes = []string{refused}
	}
	return sample{pick(d.random, calls(client, s.addr)), outcomes}
}

// withPolicy turns the outcomes without Bulkhead into those that Bulkhead must give.
func (d *differential) withPolicy(x call, outcomes []string) (out []string) {
	for _, o := range outcomes {
		if o != refused && !d.allows(x.client, o) {
			o = lost
		}
		out = append(out, o)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (d *differential) compare() {
	d.compareOpen()
	samples := make([]sample, callsPerEvent)
	for i := range samples {
		samples[i] = d.sample()
		slices.Sort(samples[i].outcomes)
	}
	must(d.t, each(samples, func(s sample) error {
		without := d.plain.outcomes(s.call, s.outcomes)
		if !slices.Equal(without, s.outcomes) {
			return fmt.Errorf("%s: %v even without Bulkhead, want %v", s.call, without, s.outcomes)
		}
		want := d.withPolicy(s.call, without)
		if with := d.bulkhead.outcomes(s.call, want); !slices.Equal(with, want) {
			return fmt.Errorf("%s: %v without Bulkhead, %v in mode %s, want %v", s.call, without, with, d.mode, want)
		}
		return nil
	}))
	for _, s := range samples {
		d.compared++
		if slices.Contains(d.withPolicy(s.call, s.outcomes), lost) {
			d.denied++
		}
		if server := pick(d.random, s.outcomes); len(d.open) < maxOpen && server != refused && d.allows(s.client, server) {
			d.open = append(d.open, [2]*connection{d.plain.connect(s.call, server), d.bulkhead.connect(s.call, server)})
		}
	}
}

// compareOpen checks the connections that were open before the event, and closes some.
func (d *differential) compareOpen() {
	must(d.t, each(d.open, func(pair [2]*connection) error {
		without, with := pair[0], pair[1]
		if d.objects.pod(with.server).deleted {
			return nil
		}
		if err := without.alive(patience); err != nil {
			return fmt.Errorf("even without Bulkhead: %w", err)
		}
		if d.allows(with.client, with.server) {
			return with.alive(patience)
		}
		if with.alive(shortWait) == nil {
			return fmt.Errorf("open connection %s still reaches the denied pod %s", with.call, with.server)
		}
		return nil
	}))
	d.open = slices.DeleteFunc(d.open, func(pair [2]*connection) bool {
		switch c := pair[1]; {
		case d.objects.pod(c.server).deleted:
		case !d.allows(c.client, c.server):
			d.ended++
		default:
			if d.kept++; d.random.IntN(10) > 0 {
				return false
			}
		}
		pair[0].Close()
		pair[1].Close()
		return true
	})
}
