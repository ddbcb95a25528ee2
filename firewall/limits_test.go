package firewall

import (
	"os"
	"os/signal"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// generation returns the number of nftables transactions in a namespace.
func generation(t *testing.T, path string) uint32 {
	t.Helper()
	s, err := nft.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	const genID = 1 // NFTA_GEN_ID
	var n uint32
	if found, err := s.Get(unix.NFT_MSG_GETGEN, unix.AF_UNSPEC, "generation", nil, func(_ Family, a []byte) { n = nft.BE32(nft.Find(a, genID)) }); err != nil || !found {
		t.Fatalf("generation: found %v, %v", found, err)
	}
	return n
}

// TestManyPairs applies 100,000 (peer, port) pairs, verifies them, and restarts.
// The restart may write only one message, which takes ownership of the guard again: the holder does not keep the node's
// socket, because containers cannot reach those tables.
func TestManyPairs(t *testing.T) {
	node := newTestNode(t)
	w := node.workload(t)
	w.open(t)
	sides := egress(sample.Many(100_000)...)
	want := Compile(w.spec(policy.Enforce, sides))
	in, at := generation(t, w.path), generation(t, node.path)
	if _, err := w.ns.Apply(want); err != nil {
		t.Fatal(err)
	}
	const steps = 686 // one for the sets, 684 for the elements of large hash sets, and one for the chains
	if in, at := generation(t, w.path)-in, generation(t, node.path)-at; in != steps || at != 1 {
		t.Errorf("%d transactions in the namespace and %d on the node, want %d and 1", in, at, steps)
	}
	if err := w.ns.Check(); err != nil {
		t.Error(err)
	}
	held, err := w.ns.Hold()
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	left := w.ns.Left()
	if err := w.ns.Close(); err != nil {
		t.Fatal(err)
	}
	in, at = generation(t, w.path), generation(t, node.path)
	w.ns, err = Open(Config{NetNS: w.path, Node: node.path, Interfaces: []Interface{w.ifc}, Socket: held, Want: want, Left: left, Untouched: true})
	if err != nil {
		t.Fatal(err)
	}
	defer w.ns.Close()
	if n, err := w.ns.Apply(Compile(w.spec(policy.Enforce, sides))); n != 0 || err != nil {
		t.Errorf("a start with nothing changed: %d changes, %v", n, err)
	}
	if in, at := generation(t, w.path)-in, generation(t, node.path)-at; in != 0 || at != 1 {
		t.Errorf("a start with nothing changed: %d transactions in the namespace and %d on the node, want 0 and 1", in, at)
	}
}

// TestSmallBuffers changes, checks and adopts rules through sockets with minimal buffers. The send buffer must grow
// with the batch, and replies that overflow the receive buffer must be requested again.
func TestSmallBuffers(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	w := node.workload(t)
	shrink := func() {
		for _, s := range []*nft.Socket{w.ns.workloadSock, w.ns.nodeSock} {
			for _, opt := range []int{unix.SO_SNDBUFFORCE, unix.SO_RCVBUFFORCE} {
				if err := unix.SetsockoptInt(s.FD, unix.SOL_SOCKET, opt, 1); err != nil {
					t.Fatal(err)
				}
			}
			s.Room = 0
		}
	}
	for i := range 3 {
		w.open(t)
		shrink()
		w.apply(t, policy.Enforce, both(egress(sample.Many(3000+i)...), ingress(churn(i)...)))
		w.ns.dirty = true // force a read of the active rules
		w.apply(t, policy.Enforce, both(egress(sample.Many(2000+i)...), ingress(churn(i+1)...)))
		if err := w.ns.Check(); err != nil {
			t.Error(err)
		}
		w.close(t)
	}
}

// TestSignals changes and checks rules while signals keep interrupting all threads.
func TestSignals(t *testing.T) {
	node := newTestNode(t)
	w := node.workload(t)
	w.apply(t, policy.Enforce, egress())
	got := make(chan os.Signal, 1)
	signal.Notify(got, unix.SIGUSR2)
	defer signal.Stop(got)
	stop, stopped := make(chan struct{}), make(chan int)
	go func() {
		sent := 0
		defer func() { stopped <- sent }()
		for {
			select {
			case <-stop:
				return
			case <-got:
			case <-time.After(50 * time.Microsecond):
			}
			threads, _ := os.ReadDir("/proc/self/task")
			for _, e := range threads {
				if id, err := strconv.Atoi(e.Name()); err == nil && unix.Tgkill(unix.Getpid(), id, unix.SIGUSR2) == nil {
					sent++
				}
			}
		}
	}()
	for i := range 40 {
		w.ns.dirty = i%2 == 0 // force a read of the active rules
		w.apply(t, policy.Enforce, both(egress(sample.Many(500+10*i)...), ingress(churn(i)...)))
		if err := w.ns.Check(); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	t.Logf("%d signals", <-stopped)
}
