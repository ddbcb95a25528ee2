package firewall

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// testReaders runs Readers until the test ends.
func testReaders(t testing.TB) *Readers {
	t.Helper()
	return runReaders(t, NewReaders)
}

// runReaders runs a new Readers until the test ends.
func runReaders(t testing.TB, create func() (*Readers, error)) *Readers {
	t.Helper()
	p, err := create()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// recordSink collects the records that a Readers delivers.
type recordSink struct {
	mu      sync.Mutex
	records []flow.Record
	counts  map[string]uint64 // keyed by workload
}

func (h *recordSink) add(r flow.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.counts == nil {
		h.counts = map[string]uint64{}
	}
	h.counts[r.Workload]++
	if len(h.records) < 1000 {
		h.records = append(h.records, r)
	}
}

func (h *recordSink) count(workload string) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.counts[workload]
}

func (h *recordSink) all() []flow.Record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]flow.Record(nil), h.records...)
}

// join opens a reader for a namespace and adds it to p.
func (h *recordSink) join(t testing.TB, p *Readers, cfg ReaderConfig) *Reader {
	t.Helper()
	r, err := NewReader(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Add(r, h.add, func(err error) { t.Error(err) }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Remove(r)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
	return r
}

// One goroutine reads the logs of many namespaces, and each record is attributed to its own workload.
func TestReadersShareAGoroutine(t *testing.T) {
	roottest.Need(t)
	var paths []string
	for range 12 {
		paths = append(paths, kerneltest.Namespace(t))
	}
	for _, path := range paths {
		kerneltest.Load(t, path, kerneltest.ReaderRules)
	}
	p := testReaders(t)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	before := runtime.NumGoroutine()
	var sink recordSink
	for i, path := range paths {
		sink.join(t, p, ReaderConfig{Namespace: path, Workload: fmt.Sprint(i)})
	}
	for _, path := range paths {
		for range 3 {
			kerneltest.Send(t, path, "127.0.0.1:53", 1)
		}
	}
	for i := range paths {
		wait.Until(t, "records of "+paths[i], func() (any, bool) {
			got := sink.count(fmt.Sprint(i))
			return got, got == 3
		})
	}
	if n := runtime.NumGoroutine(); n > before {
		t.Errorf("%d goroutines for %d logs", n-before, len(paths))
	}
}

// While one namespace floods its log, the records of another all arrive. The flood is rate limited, and its lost
// messages are counted exactly.
func TestReadersAreFair(t *testing.T) {
	flooder, honest := kerneltest.Namespace(t), kerneltest.Namespace(t)
	for _, path := range []string{flooder, honest} {
		kerneltest.Load(t, path, kerneltest.ReaderRules)
	}

	// On a busy machine, the flood does not reach the usual limit.
	p := runReaders(t, func() (*Readers, error) { return flowlog.NewReadersAt(500, 2000) })
	var sink recordSink
	flood := sink.join(t, p, ReaderConfig{Namespace: flooder, Workload: "flooder", Buffer: 256 << 10})
	quiet := sink.join(t, p, ReaderConfig{Namespace: honest, Workload: "honest"})
	stop := make(chan struct{})
	var wg sync.WaitGroup
	calm := sync.OnceFunc(func() { close(stop); wg.Wait() })
	t.Cleanup(calm)
	wg.Go(func() {
		for sent := 0; ; sent += 1000 {
			select {
			case <-stop:
				return
			default:
				kerneltest.Send(t, flooder, "127.0.0.1:53", 1000)
			}
		}
	})
	wait.Until(t, "the flood has had its share", func() (any, bool) {
		got := flood.Stats().Held
		return got, got > 0
	})
	start := time.Now()
	for i := range uint64(50) {
		kerneltest.Send(t, honest, "127.0.0.1:53", 1)
		wait.Until(t, "an honest record under flood", func() (any, bool) {
			got := sink.count("honest")
			return got, got > i
		})
	}
	took := time.Since(start)
	wait.Until(t, "the flood loses", func() (any, bool) {
		got := flood.Stats().Lost
		return got, got > 0
	})
	calm()
	if s := quiet.Stats(); s.Lost != 0 || s.Overruns != 0 || s.Records != 50 {
		t.Errorf("honest log: %+v", s)
	}
	var s ReaderStats
	logged := uint64(0)
	wait.Until(t, "every message of the flood is accounted for", func() (any, bool) {
		kerneltest.Connect(t, flooder, "127.0.0.1:80") // the next sequence number reveals the final losses
		logged = kerneltest.Counters(t, flooder)
		wait.Within(500*time.Millisecond, func() bool {
			s = flood.Stats()
			return s.Records+s.Lost >= logged
		})
		return []any{s, logged}, s.Records+s.Lost == logged
	})
	t.Logf("50 honest records, one after the other, took %v; the flood: %d logged, %+v", took, logged, s)
}

// Remove delivers the messages that are still batched in the kernel, so that the last connections of a short job are
// reported.
func TestReadersDrainOnRemove(t *testing.T) {
	t.Parallel()
	path := kerneltest.Namespace(t)
	kerneltest.Load(t, path, kerneltest.ReaderRules)
	p := testReaders(t)
	var sink recordSink
	r := sink.join(t, p, ReaderConfig{Namespace: path, Workload: "job"})
	for range 7 {
		kerneltest.Send(t, path, "127.0.0.1:53", 1)
	}
	p.Remove(r) // before the kernel sends its batch
	if n := sink.count("job"); n != 7 {
		t.Errorf("%d records of 7", n)
	}
	kerneltest.Send(t, path, "127.0.0.1:53", 7)
	p.Remove(r)
	if n := sink.count("job"); n != 7 {
		t.Errorf("%d records after it was let go", n)
	}
}

// confirmNamespace returns a namespace with Bulkhead's rules, and its node.
func confirmNamespace(t *testing.T) (path, node string, ns *Namespace) {
	t.Helper()
	node = kerneltest.Namespace(t)
	path = kerneltest.Namespace(t)
	n, w := filepath.Base(node), filepath.Base(path)
	quickIPv6(t, node)
	quickIPv6(t, path)
	kerneltest.Run(t, "ip", "-n", n, "link", "add", "vhost", "up", "type", "veth", "peer", "name", "eth0", "netns", w)
	kerneltest.Run(t, "ip", "-n", n, "addr", "add", "10.1.0.9/24", "dev", "vhost")
	kerneltest.Run(t, "ip", "-n", n, "addr", "add", "fd00::9/64", "dev", "vhost", "nodad")
	kerneltest.Run(t, "ip", "-n", w, "addr", "add", "10.1.0.5/24", "dev", "eth0")
	kerneltest.Run(t, "ip", "-n", w, "addr", "add", "fd00::5/64", "dev", "eth0", "nodad")
	kerneltest.Run(t, "ip", "-n", w, "link", "set", "eth0", "up")
	ns, err := Open(Config{NetNS: path, Node: node})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ns.Close() })
	if _, err := ns.Apply(Compile(Spec{Mode: policy.Learn})); err != nil {
		t.Fatal(err)
	}
	return path, node, ns
}

// Records from Bulkhead's rules are confirmed for every protocol. Records from another rule that logs with the same
// prefix to the same group are dropped.
func TestReadersRefuseForgedRules(t *testing.T) {
	t.Parallel()
	path, _, _ := confirmNamespace(t)
	p := testReaders(t)
	var sink recordSink
	r := sink.join(t, p, ReaderConfig{Namespace: path, Workload: "cart", Confirm: true})
	kerneltest.Connect(t, path, "10.1.0.9:80")
	kerneltest.Connect(t, path, "[fd00::9]:81")
	kerneltest.Send(t, path, "10.1.0.9:53", 1)
	kerneltest.Send(t, path, "[fd00::9]:53", 1)
	kerneltest.Run(t, "ip", "netns", "exec", filepath.Base(path), "busybox", "ping", "-c1", "-W1", "10.1.0.9")
	kerneltest.Run(t, "ip", "netns", "exec", filepath.Base(path), "busybox", "ping", "-c1", "-W1", "fd00::9")
	want := []string{"TCP/80", "TCP/81", "UDP/53", "UDP/53", "ICMP/8", "ICMPv6/128"}
	wait.Until(t, "honest records", func() (any, bool) {
		text := recordText(sink.all())
		for _, w := range want {
			if !strings.Contains(text, w) {
				return text, false
			}
		}
		return text, true
	})
	if s := r.Stats(); s.Forged != 0 || s.Doubtful != 0 {
		t.Errorf("honest records: %+v\n%s", s, recordText(sink.all()))
	}
	honest := len(sink.all())

	// These rules log one packet as allowed egress and then drop it, and log another as ingress.
	kerneltest.Load(t, path, `
table ip evil {
	chain output {
		type filter hook output priority -300; policy accept;
		ip daddr 10.1.0.77 log prefix "bh out allow" group 4711 snaplen 128
		ip daddr 10.1.0.77 log prefix "bh in allow" group 4711 snaplen 128
		ip daddr 10.1.0.77 log prefix "bh out deny" group 4711 snaplen 128 drop
	}
}`)
	for range 4 { // to an unused address of the test network; the packet is dropped
		kerneltest.Send(t, path, "10.1.0.77:53", 1)
	}
	wait.Until(t, "forged records are counted", func() (any, bool) {
		got := r.Stats().Forged
		return got, got == 12
	})
	if got := sink.all(); len(got) != honest {
		t.Errorf("forged records were handed on:\n%s", recordText(got[honest:]))
	}
}

// A denial is reported although the rules change, and flush its element, before its message is read.
func TestDenialBeforeChangeOfRules(t *testing.T) {
	t.Parallel()
	path, node, ns := confirmNamespace(t)
	r, err := NewReader(ReaderConfig{Namespace: path, Confirm: true})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	ns.LogTo(r)
	apply := func(mode policy.Mode) {
		if _, err := ns.Apply(Compile(Spec{Mode: mode, Sides: policy.Sides{Ingress: policy.Side{Isolated: true}}})); err != nil {
			t.Fatal(err)
		}
	}

	for _, addr := range []string{"10.1.0.5", "fd00::5"} { // so that no datagram waits for neighbor discovery
		kerneltest.Run(t, "ip", "netns", "exec", filepath.Base(node), "busybox", "ping", "-c1", "-W60", addr)
	}
	apply(policy.Enforce)
	kerneltest.Send(t, node, "10.1.0.5:71", 1)
	apply(policy.AlertMode)
	kerneltest.Send(t, node, "[fd00::5]:72", 1)
	apply(policy.Learn)
	const last = 73
	kerneltest.Send(t, node, fmt.Sprint("[fd00::5]:", last), 1)

	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	var denied []uint16
	err = r.Run(ctx, func(rec flow.Record) {
		if rec.Verdict != policy.Allow {
			denied = append(denied, rec.Port)
		}
		if rec.Port == last {
			cancel()
		}
	})
	if want := []uint16{71, 72}; err != nil || !slices.Equal(denied, want) {
		t.Errorf("got denials of ports %v, %v; want %v", denied, err, want)
	}
}

// An outgoing denial and its repeats are reported although a change of rules flushes its element long before the reading.
func TestRepeatsBeforeChangeOfRules(t *testing.T) {
	t.Parallel()
	path, _, ns := confirmNamespace(t)
	r, err := NewReader(ReaderConfig{Namespace: path, Confirm: true})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	ns.LogTo(r)
	meter, err := NewMeter(MeterConfig{Namespace: path, Of: ns})
	if err != nil {
		t.Fatal(err)
	}
	defer meter.Close()
	apply := func(mode policy.Mode) {
		if _, err := ns.Apply(Compile(Spec{Mode: mode, Sides: policy.Sides{Egress: policy.Side{Isolated: true}}})); err != nil {
			t.Fatal(err)
		}
	}

	apply(policy.Enforce)
	kerneltest.Send(t, path, "10.1.0.9:71", 3)
	apply(policy.Learn)
	if u := flowlog.ReadFlushed(meter); len(u.Denied) != 1 || u.Denied[0].Count != 2 {
		t.Errorf("got the repeats %+v, want two of one call", u.Denied)
	}

	kerneltest.Send(t, path, "10.1.0.9:72", 1)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	var ports []uint16
	err = r.Run(ctx, func(rec flow.Record) {
		if rec.Protocol == identity.UDP {
			ports = append(ports, rec.Port)
		}
		if rec.Port == 72 {
			cancel()
		}
	})
	if want := []uint16{71, 72}; err != nil || !slices.Equal(ports, want) {
		t.Errorf("got records of ports %v, %v, %+v; want %v", ports, err, r.Stats(), want)
	}
}

func recordText(records []flow.Record) string {
	var b strings.Builder
	for _, r := range records {
		fmt.Fprintf(&b, "%s %s > %s %s/%d\n", r.Direction, r.Client, r.Server, r.Protocol, r.Port)
	}
	return b.String()
}
