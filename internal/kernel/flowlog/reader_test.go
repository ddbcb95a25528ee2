package flowlog

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestReaderReportsEveryProtocol(t *testing.T) {
	path := kerneltest.Namespace(t)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	kerneltest.Load(t, path, kerneltest.ReaderRules)
	r, err := NewReader(ReaderConfig{Namespace: path, Workload: "cart"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	got, done := make(chan flow.Record, 100), make(chan error, 1)
	go func() { done <- r.Run(ctx, func(rec flow.Record) { got <- rec }) }()

	v4, v6 := netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()
	want := func(e flow.Event, d policy.Direction, v policy.Verdict, a netip.Addr, p identity.Protocol, port uint16) flow.Record {
		return flow.Record{Workload: "cart", Event: e, Direction: d, Verdict: v, Client: a, Server: a, Protocol: p, Port: port, Count: 1}
	}
	for _, c := range []struct {
		send func()
		want []flow.Record
	}{
		{func() { kerneltest.Connect(t, path, "127.0.0.1:80") }, []flow.Record{
			want(flow.NewConnection, policy.Egress, policy.Allow, v4, identity.TCP, 80),
			want(flow.NewConnection, policy.Ingress, policy.Allow, v4, identity.TCP, 80)}},
		{func() { kerneltest.Connect(t, path, "[::1]:443") }, []flow.Record{
			want(flow.NewConnection, policy.Egress, policy.Allow, v6, identity.TCP, 443),
			want(flow.NewConnection, policy.Ingress, policy.Allow, v6, identity.TCP, 443)}},
		{func() { kerneltest.Send(t, path, "127.0.0.1:53", 1) }, []flow.Record{
			want(flow.NewConnection, policy.Egress, policy.Allow, v4, identity.UDP, 53)}},
		{func() { kerneltest.Send(t, path, "[::1]:53", 1) }, []flow.Record{
			want(flow.NewConnection, policy.Egress, policy.Allow, v6, identity.UDP, 53)}},
		{func() { kerneltest.Echo(t, path, v4) }, []flow.Record{
			want(flow.Denied, policy.Egress, policy.Deny, v4, identity.ICMP, 8)}},
		{func() { kerneltest.Echo(t, path, v6) }, []flow.Record{
			want(flow.NewConnection, policy.Egress, policy.Alert, v6, identity.ICMPv6, 128)}},
	} {
		began := time.Now()
		c.send()
		for _, want := range c.want {
			select {
			case rec := <-got:
				if rec.ClientPort == 0 || rec.Bytes < 28 || rec.Time.Before(began) || rec.Time.After(time.Now()) {
					t.Errorf("client port %d, %d bytes, at %v", rec.ClientPort, rec.Bytes, rec.Time)
				}
				rec.ClientPort, rec.Bytes, rec.Time = 0, 0, time.Time{}
				if rec != want {
					t.Errorf("got  %+v\nwant %+v", rec, want)
				}
			case <-time.After(kerneltest.Patience(true)):
				t.Fatalf("no record; want %+v", want)
			}
		}
	}
	kerneltest.Send(t, path, "127.0.0.1:9", 1)
	kerneltest.Connect(t, path, "127.0.0.1:81")
	<-got
	if s := r.Stats(); s.Foreign != 1 || s.Lost != 0 || s.Malformed != 0 || s.Overruns != 0 || s.Records < 9 {
		t.Errorf("stats %+v", s)
	}
	cancel()
	if err := <-done; err != nil {
		t.Errorf("ended with %v", err)
	}
	if err := errors.Join(r.Close(), r.Close()); err != nil {
		t.Error(err)
	}
}

// TestReaderIsPrompt checks that the kernel delivers a single record without waiting for a full batch or for its
// default timeout of one second.
func TestReaderIsPrompt(t *testing.T) {
	path := kerneltest.Namespace(t)
	kerneltest.Load(t, path, kerneltest.ReaderRules)
	r, err := NewReader(ReaderConfig{Namespace: path})
	if err != nil {
		t.Fatal(err)
	}
	records := kerneltest.Records(t, r)
	wait.Until(t, "a record within 150 ms", func() (any, bool) {
		start := time.Now()
		kerneltest.Send(t, path, "127.0.0.1:53", 1)
		kerneltest.Next(t, records)
		got := time.Since(start)
		return got, got < 150*time.Millisecond
	})
}

// The delivered and the lost records add up exactly to the packets that were sent.
func TestReaderCountsLossExactly(t *testing.T) {
	t.Parallel()
	path := kerneltest.Namespace(t)
	kerneltest.Load(t, path, kerneltest.ReaderRules)
	r, err := NewReader(ReaderConfig{Namespace: path, Buffer: 16 << 10})
	if err != nil {
		t.Fatal(err)
	}
	kerneltest.Send(t, path, "127.0.0.1:53", 20000) // the log is not being read yet
	kerneltest.Records(t, r)
	var logged uint64
	var s ReaderStats
	for range 50 {
		kerneltest.Connect(t, path, "127.0.0.1:80") // the next sequence number reveals the final losses
		logged = kerneltest.Counters(t, path)
		wait.Within(200*time.Millisecond, func() bool {
			s = r.Stats()
			return s.Records+s.Lost >= logged
		})
		if s.Records+s.Lost == logged {
			break
		}
	}
	if s.Records+s.Lost != logged || s.Lost == 0 || s.Overruns == 0 {
		t.Errorf("logged %d; %+v", logged, s)
	}
	t.Logf("logged %d; %+v", logged, s)
}

func TestReaderBindsGroupExclusively(t *testing.T) {
	path := kerneltest.Namespace(t)
	r, err := NewReader(ReaderConfig{Namespace: path})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := NewReader(ReaderConfig{Namespace: path}); !errors.Is(err, unix.EPERM) {
		t.Errorf("second reader: %v", err)
	}
	other, err := NewReader(ReaderConfig{Namespace: kerneltest.Namespace(t)})
	if err != nil {
		t.Errorf("another namespace: %v", err)
	}
	other.Close()
	r.Close()
	if r, err = NewReader(ReaderConfig{Namespace: path}); err != nil {
		t.Errorf("after Close: %v", err)
	}
	r.Close()
}

// Run returns nil, without spinning, after Close and if its context has already ended.
func TestReaderEnds(t *testing.T) {
	path := kerneltest.Namespace(t)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	r, err := NewReader(ReaderConfig{Namespace: path})
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if err := r.Run(ended, func(flow.Record) {}); err != nil {
		t.Errorf("context ended before: %v", err)
	}
	done := make(chan error)
	go func() { done <- r.Run(context.Background(), func(flow.Record) {}) }()
	time.Sleep(20 * time.Millisecond)
	select {
	case err := <-done:
		t.Fatalf("a second Run returned immediately: %v", err)
	default:
	}
	r.Close()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(kerneltest.Patience(true)):
		t.Fatal("Run goes on after Close")
	}
	if err := r.Run(context.Background(), nil); err != nil {
		t.Errorf("Run after Close: %v", err)
	}
}

// A process in the container cannot inject records, even with CAP_NET_ADMIN.
func TestReaderRefusesForgedRecords(t *testing.T) {
	t.Parallel()
	path := kerneltest.Namespace(t)
	kerneltest.Load(t, path, kerneltest.ReaderRules)
	r, err := NewReader(ReaderConfig{Namespace: path})
	if err != nil {
		t.Fatal(err)
	}
	records := kerneltest.Records(t, r)
	var port uint32
	if err := r.sock.Control(func(fd int) error {
		sa, err := unix.Getsockname(fd)
		if err == nil {
			port = sa.(*unix.SockaddrNetlink).Pid
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	body := testLogMessage(2, 0, nftnames.PrefixOutAllow, kerneltest.Packet(t, kerneltest.IPv4(6), kerneltest.SYN()))
	err = kerneltest.Forge(path, unix.NETLINK_NETFILTER, port, 0, nflog.PacketKind, body)
	if !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("sending to the reader's socket: %v, want connection refused", err)
	}
	kerneltest.Connect(t, path, "127.0.0.1:8080")
	if got := kerneltest.Next(t, records); got.Port != 8080 {
		t.Errorf("a forged record came through: %+v", got)
	}
}

func TestReaderWithoutNamespace(t *testing.T) {
	t.Parallel()
	roottest.Need(t)
	_, err := NewReader(ReaderConfig{Namespace: "/run/netns/bhfw-not-there"})
	if !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

// Reading a message from the socket and decoding it does not allocate.
func TestReaderDoesNotAllocate(t *testing.T) {
	path := kerneltest.Namespace(t)
	kerneltest.Load(t, path, kerneltest.ReaderRules)
	r, err := NewReader(ReaderConfig{Namespace: path})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fd := -1
	if err := netns.Enter(path, func() (err error) {
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	now, packet := time.Now(), []byte("hello")
	to := &unix.SockaddrInet4{Port: 53, Addr: [4]byte{127, 0, 0, 1}}
	defer time.AfterFunc(time.Minute, func() { r.Close() }).Stop()
	n := 0
	f, buffer, buf := func(flow.Record, int) { n++ }, &decodeBuffer{}, make([]byte, netlink.ReadSize)
	allocs := testing.AllocsPerRun(20, func() {
		_ = unix.Sendto(fd, packet, 0, to)
		b, err := r.sock.Receive(buf)
		if err != nil {
			t.Error(err)
		}
		r.batch(buffer, b, now, f)
	})
	if allocs >= 1 || n < 20 { // the average allows for occasional allocations by the runtime
		t.Errorf("%v allocations for each of %d records", allocs, n)
	}
}
