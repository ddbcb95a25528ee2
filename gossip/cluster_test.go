package gossip

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// startNode starts a node on the loopback interface, with real UDP and TCP.
func startNode(t testing.TB, name, label string, keys [][]byte, seeds ...string) *Cluster {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	g, err := Join(context.Background(), Config{
		Node: name, Label: label, Key: key, Keyring: keys, Seeds: seeds, Version: "test",
		Bind: netip.MustParseAddrPort("127.0.0.1:0"), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	return g
}

func (g *Cluster) address() string { return g.list.Load().LocalNode().Address() }

func secret(fill byte) []byte {
	k := make([]byte, 32)
	for i := range k {
		k[i] = fill
	}
	return k
}

// Small and large writes of one node reach all other nodes, including one that joins later.
func TestFiveNodes(t *testing.T) {
	keys := [][]byte{secret(1)}
	nodes := []*Cluster{startNode(t, "n0", "shop", keys)}
	for i := 1; i < 5; i++ {
		nodes = append(nodes, startNode(t, fmt.Sprintf("n%d", i), "shop", keys, nodes[0].address()))
	}
	wait.Until(t, "five members", func() (any, bool) {
		for _, n := range nodes {
			if len(n.Members()) != 5 {
				return n.Members(), false
			}
		}
		return nil, true
	})
	for _, size := range []int{100, 5000, 300_000} {
		key := fmt.Sprintf("p%d", size)
		if _, err := nodes[1].State.Set("policy", key, make([]byte, size)); err != nil {
			t.Fatal(err)
		}
		took := timed(t, key+" everywhere", func() (any, bool) {
			for _, n := range nodes {
				if r, ok := n.State.Get("policy", key); !ok || len(r.Value) != size {
					return len(r.Value), false
				}
			}
			return nil, true
		})
		t.Logf("a policy of %d bytes: %s", size, took.Round(time.Millisecond))
	}
	for i := range 200 {
		if _, err := nodes[2].State.Write(Endpoints, Entry{Key: fmt.Sprintf("pod-%d", i), Value: []byte("10.0.0.1")}); err != nil {
			t.Fatal(err)
		}
	}
	took := timed(t, "200 endpoints everywhere", func() (any, bool) {
		for _, n := range nodes {
			if len(n.State.Entries("n2", Endpoints)) != 200 {
				return len(n.State.Entries("n2", Endpoints)), false
			}
		}
		return nil, true
	})
	t.Logf("200 endpoints: %s", took.Round(time.Millisecond))
	for _, n := range nodes {
		t.Log(n.config.Node, n.counts.Refused.Load(), n.counts.Overflow.Load(), n.counts.Unsent.Load())
	}
	late := startNode(t, "late", "shop", keys, nodes[3].address())
	took = timed(t, "the late node has all", func() (any, bool) {
		_, ok := late.State.Get("policy", "p5000")
		endpoints := len(late.State.Entries("n2", Endpoints))
		return []any{ok, endpoints}, ok && endpoints == 200
	})
	t.Logf("a late node: %s", took.Round(time.Millisecond))
	if err := nodes[2].Leave(context.Background()); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "n2's endpoints are gone", func() (any, bool) {
		got := nodes[4].State.Entries("n2", Endpoints)
		return got, len(got) == 0
	})
}

// A node with a different encryption key or cluster name does not become a member.
func TestUnknownNodes(t *testing.T) {
	a := startNode(t, "a", "shop", [][]byte{secret(1)})
	b := startNode(t, "b", "shop", [][]byte{secret(2)}, a.address())
	c := startNode(t, "c", "other", [][]byte{secret(1)}, a.address())
	d := startNode(t, "d", "shop", [][]byte{secret(1)}, a.address())
	wait.Until(t, "a and d meet", func() (any, bool) {
		return []any{a.Members(), d.Members()}, len(a.Members()) == 2 && len(d.Members()) == 2
	})
	if _, err := b.State.Set("policy", "p", []byte("x")); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	if n := len(a.Members()); n != 2 {
		t.Errorf("a has %d members", n)
	}
	if _, ok := a.State.Get("policy", "p"); ok || len(b.Members()) != 1 || len(c.Members()) != 1 {
		t.Error("an unknown node was heard")
	}
}

// A node that uses the name of a member with a different key is rejected, and so is the state that it sends under that
// name.
func TestImpostor(t *testing.T) {
	keys := [][]byte{secret(1)}
	a := startNode(t, "a", "shop", keys)
	b := startNode(t, "b", "shop", keys, a.address())
	if _, err := b.State.Write(Endpoints, Entry{Key: "pod", Value: []byte("true")}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "a knows b's pod", func() (any, bool) {
		got := a.State.Entries("b", Endpoints)
		return got, len(got) == 1
	})
	_ = b.Close()
	impostor := startNode(t, "b", "shop", keys, a.address())
	if _, err := impostor.State.Write(Endpoints, Entry{Key: "pod", Value: []byte("lie")}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the impostor is refused", func() (any, bool) {
		got := a.counts.Refused.Load()
		return got, got > 0
	})
	time.Sleep(300 * time.Millisecond)
	if e := a.State.Entries("b", Endpoints); len(e) != 1 || string(e[0].Value) != "true" {
		t.Errorf("a believes %q", e)
	}
}

// timed waits for a condition and returns how long that took.
func timed(t testing.TB, what string, done func() (seen any, done bool)) time.Duration {
	t.Helper()
	start := time.Now()
	wait.Until(t, what, done)
	return time.Since(start)
}
