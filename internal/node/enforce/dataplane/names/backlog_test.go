package names

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// testPod is a namespace with a rule for a DNS name. Its resolver is in another namespace.
type testPod struct {
	monitor.Workload
	name, path string
	ns         *firewall.Namespace
	tracker    *Tracker
	resolver   net.Conn
}

func (p *testPod) ID() string             { return p.name }
func (p *testPod) String() string         { return p.name }
func (p *testPod) Log() *slog.Logger      { return slog.Default() }
func (p *testPod) Record() store.Workload { return store.Workload{NetNS: p.path} }

// startPod starts a pod whose reader calls onResponse before it releases a response.
func startPod(t *testing.T, node *env.Env, name string, onResponse func([]byte)) *testPod {
	p := &testPod{name: name, path: kerneltest.Namespace(t)}
	outside := kerneltest.Namespace(t)
	own, resolver := netip.MustParseAddr("10.77.0.2"), netip.MustParseAddrPort("10.77.0.53:53")
	kerneltest.In(t, p.path, "ip", "link", "add", "eth0", "type", "veth", "peer", "eth0", "netns", filepath.Base(outside))
	for path, addr := range map[string]netip.Addr{p.path: own, outside: resolver.Addr()} {
		kerneltest.In(t, path, "ip", "addr", "add", addr.String()+"/24", "dev", "eth0")
		kerneltest.In(t, path, "ip", "link", "set", "eth0", "up")
	}
	dnstest.Serve(t, outside, resolver)
	p.resolver = dnstest.Dial(t, p.path, "udp", resolver)

	spec := firewall.Spec{
		Mode:       policy.Enforce,
		Interfaces: []firewall.Interface{{Name: "eth0", Addrs: []netip.Addr{own}}},
		Resolvers:  []netip.Addr{resolver.Addr()},
		Sides: policy.Sides{Egress: policy.Side{
			Isolated: true,
			Entries:  policy.ListOf(policy.Entry{Peer: identity.Single(resolver.Addr()), Protocol: identity.UDP, Port: 53, EndPort: 53}),
			Names:    []policy.NameEntry{{Name: "api.example", Protocol: identity.TCP, Port: 443, EndPort: 443}},
		}},
	}
	var err error
	if p.ns, err = firewall.Open(firewall.Config{NetNS: p.path, Node: outside, Interfaces: spec.Interfaces}); err != nil {
		t.Fatal(err)
	}
	p.tracker = New(monitor.NewScope(node, p, nil), func() {})
	p.tracker.OnResponse = onResponse
	t.Cleanup(func() {
		p.tracker.Stop(true)
		_ = p.ns.Close()
	})
	err = p.tracker.Follow(t.Context(), p.ns, nil, spec, func(spec firewall.Spec, learned []firewall.Learned) error {
		_, err := p.ns.ApplyLearned(firewall.Compile(spec), learned)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TestBacklogConcernsOnePod blocks the reader of one pod. The status must name that pod, and another must get responses.
func TestBacklogConcernsOnePod(t *testing.T) {
	cfg := config.Default()
	node := &env.Env{Config: &cfg, Now: time.Now, Index: identity.NewIndex(""), Health: health.New(slog.New(slog.DiscardHandler))}
	resumed := make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	slow := startPod(t, node, "slow", func([]byte) { <-resumed })
	other := startPod(t, node, "other", nil)
	warnings := func() string {
		var texts []string
		for _, p := range []*testPod{slow, other} {
			p.tracker.Poll(p.ns, monitor.Counters)
		}
		list, _ := node.Health.Problems()
		for _, w := range list {
			cause, _, _ := strings.Cut(w.Text, ",")
			texts = append(texts, cause)
		}
		return fmt.Sprint(texts)
	}

	query := dnstest.Query("api.example", false)
	if _, err := slow.resolver.Write(query); err != nil {
		t.Fatal(err)
	}
	wait.Equal(t, "the warnings", "[slow: the daemon is behind with its DNS answers]", warnings)

	if _, err := dnstest.Ask(other.resolver, query); err != nil {
		t.Errorf("the lookup of the other pod: %v", err)
	}
	if got := other.tracker.reader.Stats().Packets; got != 1 {
		t.Errorf("the other pod's reader has released %d responses, want 1", got)
	}
	if got := slow.tracker.Backlog(); got <= ruleset.MaxAnswerWait {
		t.Errorf("the backlog of the blocked reader is %v, want more than %v", got, ruleset.MaxAnswerWait)
	}

	resume()
	wait.Equal(t, "the warnings", "[]", warnings)
}
