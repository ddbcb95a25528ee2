package dataplane

import (
	"errors"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// testManager returns a manager that has not opened the kernel, with the given policies active.
func testManager(t *testing.T, policies ...string) *Manager {
	t.Helper()
	db, err := store.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	cfg, log, index := &config.Config{}, slog.New(slog.DiscardHandler), identity.NewIndex("n1")
	state := desired.New(desired.Options{Config: cfg, Log: log, Now: time.Now, Store: db, Index: index})
	for _, text := range policies {
		list, err := policy.Parse("test.yaml", []byte(text))
		if err == nil {
			_, err = state.Mirror(func(p *desired.Plan) {
				p.Wanted[store.PolicyRefOf(&list[0])] = desired.Policy{Policy: list[0], From: store.SourceKubernetes}
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return New(Options{Config: cfg, Log: log, Now: time.Now, Store: db, Index: index, Desired: state, Health: health.New(log)})
}

// TestSlowDEL: the runtime takes a container's interfaces away when it has waited long enough for a DEL that waits behind
// others. Nobody tampered.
func TestSlowDEL(t *testing.T) {
	now := time.Now()
	d := testManager(t)
	w := &workload{dp: d, id: "web-1"}
	d.workloads[w.id] = w
	gone := firewall.Event{Kind: firewall.EventLink, Index: 2, Time: now}
	if w.byRuntime(gone) {
		t.Error("an interface that goes without a DEL")
	}
	d.attaching.Lock()
	done := make(chan struct{})
	go func() { defer close(done); d.Remove(t.Context(), w.id, "eth0", "DEL") }()
	fixture.Eventually(t, "it goes with its DEL", func() error {
		if !w.byRuntime(gone) {
			return errors.New("no DEL explains that the interface went")
		}
		return nil
	})
	d.mu.Lock()
	delete(d.workloads, w.id) // another DEL was first
	d.mu.Unlock()
	d.attaching.Unlock()
	<-done
}

// TestScrapeHoldsNoAnswer: a scrape does not need what a DNS answer holds while it is applied.
func TestScrapeHoldsNoAnswer(t *testing.T) {
	d := testManager(t)
	registry := prometheus.NewRegistry()
	registry.MustRegister(d.Collectors()...)
	w := &workload{dp: d, id: "a", names: names{Names: flow.NewNames(flow.NameLimits{})}}
	d.workloads["a"] = w
	w.names.mu.Lock()
	defer w.names.mu.Unlock()
	done := make(chan error, 1)
	go func() { _, err := registry.Gather(); done <- err }()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the scrape waits")
	}
}

// TestProbesAreKnown: by both directions, for as long as an answer may take, and no more of them than
// the bound.
func TestProbesAreKnown(t *testing.T) {
	now := time.Now()
	a, b := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	var tr traces
	tr.add(firewall.Probe{Client: a, Server: b, Protocol: identity.UDP, Port: 53}, 4000, now)
	tr.add(firewall.Probe{Client: a, Server: b, Protocol: identity.ICMP, Port: 8}, 77, now)
	record := func(client, server netip.Addr, p identity.Protocol, from, to uint16) *flow.Record {
		return &flow.Record{Time: now, Client: client, Server: server, Protocol: p, ClientPort: from, Port: to, Event: flow.NewConnection}
	}
	for _, row := range []struct {
		r    *flow.Record
		want bool
	}{
		{record(a, b, identity.UDP, 4000, 53), true}, {record(b, a, identity.UDP, 53, 4000), true},
		{record(a, b, identity.UDP, 4001, 53), false}, {record(a, b, identity.TCP, 4000, 53), false},
		{record(a, b, identity.ICMP, 77, 8), true}, {record(b, a, identity.ICMP, 77, 0), true}, {record(a, b, identity.ICMP, 78, 8), false},
	} {
		if got := tr.mine(row.r); got != row.want {
			t.Errorf("%+v: ours %v, want %v", row.r, got, row.want)
		}
	}
	for range 2 * probesKept {
		tr.add(firewall.Probe{Client: b, Server: a, Protocol: identity.TCP, Port: 1}, 1, now)
	}
	if len(tr.sent) != probesKept {
		t.Errorf("%d probes are remembered, the bound is %d", len(tr.sent), probesKept)
	}
	late := record(b, a, identity.TCP, 1, 1)
	late.Time = now.Add(probeKept + time.Second)
	if tr.mine(late) || len(tr.sent) != 0 {
		t.Errorf("a probe is known for ever: %d are left", len(tr.sent))
	}
}
