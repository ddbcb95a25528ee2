package flow

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestReviews checks which edges are held for review, and for what reason.
func TestReviews(t *testing.T) {
	w := newFixture(t)
	web, db := peerOf(w.pod("shop", "web", 1)), peerOf(w.pod("shop", "db", 1))
	w.call(web, db, identity.TCP, 5432)
	w.call(web, worldPeer("198.51.100.7"), identity.TCP, 443)
	w.call(web, worldPeer("169.254.169.254"), identity.TCP, 80)
	w.call(web, worldPeer("fe80::1"), identity.TCP, 80)
	for port := uint16(1); port <= 40; port++ {
		w.call(peerOf(w.pod("shop", "evil", 1)), db, identity.TCP, port)
	}
	got := map[string]string{}
	for k, reason := range Reviews(replay(t, w.log, Limits{}).Edges()) {
		got[k.String()] = reason
	}
	want := map[string]string{
		"shop/web → 169.254.169.254 TCP/80": "cloud metadata address, which provides credentials to any client",
		"shop/web → fe80::1 TCP/80":         "link-local address that belongs to no known resolver or node",
		"shop/evil → shop/db TCP/1":         "scan-like: shop/evil called 30 or more ports of shop/db",
		"shop/web → shop/db TCP/5432":       "",
	}
	for k, reason := range want {
		if got[k] != reason {
			t.Errorf("%s: %q, want %q", k, got[k], reason)
		}
	}
	if len(got) != 42 {
		t.Errorf("%d edges to review, want 40 of the scan and 2", len(got))
	}
}

// habitual is the online-boutique demo after a day of normal use. An attacker controls the first
// workload of adservice, which normally calls only the resolver.
type habitual struct {
	*shop
	graph *Graph
	now   time.Time
}

func newHabitual(t *testing.T) *habitual {
	s := openShop(t, "online-boutique")
	h := &habitual{shop: s, graph: replay(t, s.log, Limits{}), now: morning.Add(2 * time.Hour)}
	for i, name := range []string{"frontend", "adservice"} {
		cdn := netip.AddrFrom4([4]byte{198, 51, 100, byte(200 + i)})
		h.call(name, 0, cdn, 443)
		h.call(name, 1, cdn, 443)
		byAddress := Key{Client: EndOf(s.view.Peer(s.peers[name][0])), Server: End{Addr: cdn}, Protocol: identity.TCP, Port: 443}
		h.graph.NameHostByLookups(byAddress, [][]string{{"cdn.example"}})
	}
	return h
}

// call connects the nth workload of a service to an address. Both ends report the connection.
func (h *habitual) call(from string, n int, to netip.Addr, port uint16) {
	h.report(policy.Egress, from, n, to, port, false)
	if backends := h.view.Backends(identity.VIPKey{Addr: to, Protocol: identity.TCP, Port: port}); len(backends) > 0 {
		to, port = backends[0].Workload.Addrs[0], backends[0].Port
	}
	if h.view.Peer(to).Kind == identity.Pod {
		h.report(policy.Ingress, from, n, to, port, false)
	}
}

// knock is like call, but for a closed port.
func (h *habitual) knock(from string, n int, to netip.Addr, port uint16) {
	h.report(policy.Egress, from, n, to, port, false)
	h.report(policy.Ingress, from, n, to, port, true)
}

func (h *habitual) report(dir policy.Direction, from string, n int, to netip.Addr, port uint16, unanswered bool) {
	h.now = h.now.Add(10 * time.Millisecond)
	client := h.view.Peer(h.peers[from][n])
	h.graph.Observe(Record{Time: h.now, Event: NewConnection, Direction: dir, Client: client.Addr, Server: to, Protocol: identity.TCP, Port: port,
		Verdict: policy.Allow, Count: 1, Unanswered: unanswered}, client, h.view.Peer(to), h.view.Backends(identity.VIPKey{Addr: to, Protocol: identity.TCP, Port: port}))
}

// An attacker's calls during learning are held, and rare legitimate calls are not.
func TestReview(t *testing.T) {
	outside := netip.MustParseAddr("192.0.2.66")
	vip := func(h *habitual, of string) (netip.Addr, uint16) {
		for _, svc := range h.truth.Services {
			if svc.Name == of {
				return h.dialled(of, h.peers[of][0], identity.TCP, svc.Ports[0].Port)
			}
		}
		t.Fatalf("no service %s", of)
		return netip.Addr{}, 0
	}
	for _, c := range []struct {
		name string
		do   func(h *habitual)
		held []string // each has the form "edge: part of its reason"
	}{
		{"nothing but the shop's own traffic", func(*habitual) {}, nil},
		{"a first call through a Service, late, by the client of its client", func(h *habitual) {
			to, port := vip(h, "paymentservice")
			h.call("frontend", 0, to, port)
		}, nil},
		{"the same by a service that made no calls", func(h *habitual) {
			to, port := vip(h, "paymentservice")
			h.call("adservice", 0, to, port)
		}, []string{"default/adservice → default/paymentservice TCP/50051: the first call of default/adservice to another service, after an hour"}},
		{"a first call to a pod's own address", func(h *habitual) {
			h.call("adservice", 0, h.peers["paymentservice"][0], 50051)
		}, []string{"default/adservice → default/paymentservice TCP/50051: directly by its address"}},
		{"the same by all workloads of the service", func(h *habitual) {
			h.call("adservice", 0, h.peers["paymentservice"][0], 50051)
			h.call("adservice", 1, h.peers["paymentservice"][0], 50051)
		}, nil},
		{"an outside host of which no name was looked up", func(h *habitual) {
			h.call("adservice", 0, outside, 443)
		}, []string{"default/adservice → 192.0.2.66 TCP/443: it normally resolves names first"}},
		{"more outside hosts without a name than are kept apart", func(h *habitual) {
			for i := range byte(12) {
				h.call("adservice", 0, netip.AddrFrom4([4]byte{192, 0, 2, 66 + i}), 443)
			}
		}, []string{"default/adservice → world TCP/443: it normally resolves names first"}},
		{"the first outside host after two days without one, by its name", func(h *habitual) {
			h.now = h.now.Add(48 * time.Hour)
			h.call("paymentservice", 0, outside, 443)
			h.graph.NameHost(Key{Client: EndOf(h.view.Peer(h.peers["paymentservice"][0])), Server: End{Addr: outside}, Protocol: identity.TCP, Port: 443}, "evil.example")
		}, []string{"default/paymentservice → evil.example TCP/443: to an external host, after 2 days without one"}},
		{"a closed port is no edge, and no reason to hold anything", func(h *habitual) {
			h.knock("frontend", 0, h.peers["paymentservice"][0], 9999)
			to, port := vip(h, "paymentservice")
			h.call("frontend", 0, to, port)
		}, nil},
		{"calls through Services and by name, with a scan", func(h *habitual) {
			to, port := vip(h, "paymentservice")
			h.call("adservice", 0, to, port)
			for p := uint16(2000); p < 2030; p++ {
				h.knock("adservice", 0, h.peers["cartservice"][0], p)
			}
			to, port = vip(h, "emailservice")
			h.call("adservice", 0, to, port)
		}, []string{
			"default/adservice → default/emailservice TCP/8080: probing 30 closed ports",
			"default/adservice → default/paymentservice TCP/50051: probing 30 closed ports",
		}},
		{"a dependency that is not there yet, at all its ports", func(h *habitual) {
			for _, p := range []uint16{80, 443, 8080, 9090} {
				h.knock("frontend", 0, h.peers["cartservice"][0], p)
			}
			to, port := vip(h, "emailservice")
			h.call("frontend", 0, to, port)
		}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHabitual(t)
			c.do(h)
			edges := h.graph.Edges()
			held, _ := Review(edges, h.view)
			h.graph.SetHeld(held)
			var got []string
			for _, e := range h.graph.Edges() {
				if e.Waits() && !IsMetadata(e.Server) { // the shop's frontend legitimately queries the metadata server
					got = append(got, e.Key.String()+": "+e.Held)
				}
				if e.Unanswered() && e.Allowed() {
					t.Errorf("%s: allowed, although unanswered", e.Key)
				}
			}
			if len(got) != len(c.held) {
				t.Fatalf("held:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(c.held, "\n"))
			}
			for i, want := range c.held {
				edge, reason, _ := strings.Cut(want, ": ")
				if !strings.HasPrefix(got[i], edge+": ") || !strings.Contains(got[i], reason) {
					t.Errorf("held %q, want %q", got[i], want)
				}
			}
		})
	}
}

// TestLateralRule measures the lateral-movement rule on public demo shops. It must hold half of all
// possible late calls between services, and at most 2% of the legitimate rare calls if those come
// equally late and from one workload.
func TestLateralRule(t *testing.T) {
	var honest, honestHeld, attacks, attacksHeld int
	for _, name := range shopNames(t) {
		s := openShop(t, name)
		steady, rare := map[[2]string]bool{}, map[[2]string]bool{}
		for _, e := range s.truth.Edges {
			if p := [2]string{e.From, e.To}; e.When == "rare" {
				rare[p] = true
			} else {
				steady[p] = true
			}
		}
		var strangers [][2]string
		for _, client := range s.truth.Services {
			for _, server := range s.truth.Services {
				switch p := [2]string{client.Name, server.Name}; {
				case client.Name == server.Name || len(server.Ports) == 0 || server.Ports[0].Port == 53:
				case steady[p]:
					honest++
				case rare[p]:
					honest++
					honestHeld += s.heldLate(t, p)
				default:
					strangers = append(strangers, p)
				}
			}
		}
		attacks += len(strangers)
		attacksHeld += s.heldLate(t, strangers...)
	}
	t.Logf("held: %d of %d calls of an attacker, %d of %d true pairs of services", attacksHeld, attacks, honestHeld, honest)
	if 100*attacksHeld < 50*attacks || 100*honestHeld > 2*honest {
		t.Error("want at least 50 % and at most 2 %")
	}
}

// heldLate removes the given calls from the shop's traffic, lets one workload make each of them
// three hours later, and returns how many are held.
func (s *shop) heldLate(t *testing.T, calls ...[2]string) (n int) {
	t.Helper()
	late := map[Key]bool{}
	h := &habitual{shop: s, now: morning.Add(3 * time.Hour)}
	end := func(name string) End { return EndOf(s.view.Peer(s.peers[name][0])) }
	h.graph = replay(t, slices.DeleteFunc(slices.Clone(s.log), func(e event) bool {
		server := e.server
		if len(e.backends) > 0 {
			server = identity.Peer{Kind: identity.Pod, Workload: e.backends[0].Workload}
		}
		return slices.ContainsFunc(calls, func(p [2]string) bool { return EndOf(e.client) == end(p[0]) && EndOf(server) == end(p[1]) })
	}), Limits{})
	for _, p := range calls {
		var port uint16
		for _, svc := range s.truth.Services {
			if svc.Name == p[1] {
				port = svc.Ports[0].Port
			}
		}
		late[Key{Client: end(p[0]), Server: end(p[1]), Protocol: identity.TCP, Port: port}] = true
		to, dialled := s.dialled(p[1], s.peers[p[1]][0], identity.TCP, port)
		h.call(p[0], 0, to, dialled)
	}
	held, _ := Review(h.graph.Edges(), s.view)
	for k := range late {
		if held[k] != "" {
			n++
		}
	}
	return n
}

// A container that scans all ports of a neighbor is reported and fills only a limited part of the
// graph. The legitimate edges of its service are still learned.
func TestEveryPort(t *testing.T) {
	h := newHabitual(t)
	before := len(h.graph.Edges())
	client, server := h.view.Peer(h.peers["adservice"][0]), h.view.Peer(h.peers["cartservice"][0])
	r := Record{Event: NewConnection, Client: client.Addr, Server: server.Addr, Verdict: policy.Allow, Count: 1}
	for i := range 2 * 65535 {
		r.Time, r.Protocol, r.Port = h.now.Add(time.Duration(i)*time.Microsecond), identity.TCP, uint16(1+i%65535)
		if i >= 65535 {
			r.Protocol = identity.UDP
		}
		r.Direction, r.Unanswered = policy.Egress, false
		h.graph.Observe(r, client, server, nil)
		r.Direction, r.Unanswered = policy.Ingress, true
		h.graph.Observe(r, client, server, nil)
	}
	h.call("adservice", 1, h.peers["emailservice"][0], 8080)
	edges := h.graph.Edges()
	if most := before + (Limits{}).withDefaults().PerClient; len(edges) > most {
		t.Errorf("%d edges, want at most %d", len(edges), most)
	}
	if full := h.graph.Full(); len(full) != 1 || full[0].String() != "default/adservice" {
		t.Errorf("full: %v", full)
	}
	e, _ := h.graph.Edge(Key{Client: EndOf(client), Server: EndOf(h.view.Peer(h.peers["emailservice"][0])), Protocol: identity.TCP, Port: 8080})
	if e.Count() != 1 {
		t.Errorf("the honest edge: %+v", e)
	}
}
