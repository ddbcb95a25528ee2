package attack

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// reuseRules let `allowed` call port 80 of the server, and `thief` port 81.
const reuseRules = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: server, namespace: shop}
spec:
  podSelector: {matchLabels: {app: server}}
  policyTypes: [Ingress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: allowed}}}], ports: [{port: 80}]}
  - {from: [{podSelector: {matchLabels: {app: thief}}}], ports: [{port: 81}]}
`

// number reads a size from the environment.
func number(t testing.TB, key string, standard int) int {
	t.Helper()
	s := os.Getenv(key)
	if s == "" {
		return standard
	}
	n, err := strconv.Atoi(s)
	must(t, err)
	return n
}

// knocker connects again and again from a workload, from before its first rule on.
type knocker struct {
	wg      sync.WaitGroup
	stop    chan struct{}
	armed   atomic.Bool
	entered atomic.Bool // a connection that started while armed succeeded
}

func (p *testPod) knock(to netip.AddrPort) *knocker {
	k := &knocker{stop: make(chan struct{})}
	for range 4 { // as many knock at a time
		k.wg.Go(func() { // ends with stop
			for {
				select {
				case <-k.stop:
					return
				default:
				}
				if armed := k.armed.Load(); p.reaches(to, 200*time.Millisecond) && armed {
					k.entered.Store(true)
				}
			}
		})
	}
	return k
}

func (k *knocker) end() {
	close(k.stop)
	k.wg.Wait()
}

// reaches says whether a connection can be made.
func (p *testPod) reaches(to netip.AddrPort, patience time.Duration) bool {
	done := false
	_ = netns.Enter(p.path(), func() error {
		c, err := net.DialTimeout("tcp", to.String(), patience)
		if err == nil {
			done = true
			c.Close()
		}
		return nil
	})
	return done
}

// TestReusedAddresses gives the address of an allowed workload to another one, with the events in any order. The new
// one is filtered by its own identity as soon as its ADD returns, which is before a runtime starts it. BULKHEAD_REUSES
// sets how often each order is tried.
func TestReusedAddresses(t *testing.T) {
	y := newTestNode(t, "enforce")
	server := y.pod("server", 2, map[string]string{"app": "server"})
	for _, port := range []int{80, 81} {
		go syncPeers(server.listen(t, port)) // ends with the listener
	}
	must(t, y.apply(reuseRules, ""))
	at := func(v6 bool, port uint16) netip.AddrPort { return netip.AddrPortFrom(server.addr(v6), port) }
	for _, order := range []struct {
		name   string
		former func(t *testing.T, a *testPod) // the events of the former owner that precede the new one
		late   func(t *testing.T, a *testPod) // and after
	}{
		{"in order", func(t *testing.T, a *testPod) { must(t, a.event("DEL")) }, nil},
		{"DEL comes late", nil, func(t *testing.T, a *testPod) { must(t, a.event("DEL")) }},
		{"DEL comes twice, late", func(t *testing.T, a *testPod) { must(t, a.event("DEL")) }, func(t *testing.T, a *testPod) { must(t, a.event("DEL")) }},
		{"DEL never comes", nil, nil},
		{"the former owner's ADD is repeated", nil, func(_ *testing.T, a *testPod) { _ = a.event("ADD") }},
	} {
		t.Run(order.name, func(t *testing.T) {
			for i := range number(t, "BULKHEAD_REUSES", 2) {
				address, v6 := 100+i%3, i%2 == 1
				a := y.pod("allowed", address, map[string]string{"app": "allowed"})
				if !eventually(func() bool { return a.reaches(at(v6, 80), time.Second) }) {
					t.Fatal("the allowed workload cannot call")
				}
				must(t, a.unplug())
				if order.former != nil {
					order.former(t, a)
				}
				b := y.plot("thief", address, map[string]string{"app": "thief"})
				k := b.knock(at(v6, 80))
				must(t, b.event("ADD"))
				k.armed.Store(true)
				if b.reaches(at(v6, 80), 200*time.Millisecond) { // the other attempts may all be waiting for a timeout
					k.entered.Store(true)
				}
				if order.late != nil {
					order.late(t, a)
				}
				if !eventually(func() bool { return b.reaches(at(v6, 81), time.Second) }) {
					t.Error("the new owner has not its own right")
				}
				time.Sleep(300 * time.Millisecond) // long enough for a late event to do harm
				k.end()
				if k.entered.Load() {
					t.Error("a connection started after ADD returned was allowed with the previous owner's permissions")
				}
				must(t, b.event("DEL"))
				_ = a.event("DEL")
				must(t, b.unplug())
				must(t, a.gone())
				must(t, b.gone())
			}
		})
	}
}

// syncPeers accepts and closes.
func syncPeers(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		fmt.Fprintln(c, "hello")
		c.Close()
	}
}
