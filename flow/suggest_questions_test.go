package flow

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// answer returns options with answers in the form ID=CHOICE.
func answer(list ...string) Options {
	answers, err := proposal.Parse(list)
	if err != nil {
		panic(err)
	}
	return Options{Answers: answers}
}

func (h *shopTraffic) propose(t *testing.T, o Options) api.Proposal {
	t.Helper()
	p, err := Propose(Suggest(replay(t, h.log, Limits{}).Edges(), h.view, o))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// allows evaluates a TCP connection between two addresses.
func (h *shopTraffic) allows(set *policy.Set, client, server string, port uint16) bool {
	c := policy.Connection{Client: h.view.Peer(netip.MustParseAddr(client)), Server: h.view.Peer(netip.MustParseAddr(server))}
	c.Protocol = identity.TCP
	c.Port = port
	return set.Evaluate(h.view, c).Verdict == policy.Allow
}

const (
	dbAddr       = "10.1.0.10"
	strangerAddr = "10.1.0.99" // a pod without traffic and without a policy
)

// sharedBy returns traffic in which one client from each of the namespaces calls shop/db.
func sharedBy(namespaces ...string) *shopTraffic {
	h := newShopTraffic()
	h.pod("shop/db-1", "app=db", dbAddr)
	h.pod("staging/api-1", "app=api", strangerAddr)
	for i, namespace := range namespaces {
		a := fmt.Sprintf("10.1.0.%d", 20+i)
		h.pod(fmt.Sprintf("%s/s%d-1", namespace, i), fmt.Sprintf("app=s%d", i), a)
		h.call(a, dbAddr, identity.TCP, 5432)
	}
	return h
}

// visitedBy returns traffic in which outside clients call shop/db.
func visitedBy(clients ...string) *shopTraffic {
	h := sharedBy("shop")
	for _, a := range clients {
		h.call(a, dbAddr, identity.TCP, 5432)
	}
	return h
}

func addresses(format string, n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprintf(format, i+1))
	}
	return out
}

// scraped returns traffic in which monitoring/scraper calls six services on port 9100.
func scraped() *shopTraffic {
	h := sharedBy()
	h.pod("monitoring/scraper-1", "app=scraper", "10.1.0.11")
	for i, a := range addresses("10.1.0.2%d", 6) {
		h.pod(fmt.Sprintf("shop/s%d-1", i), fmt.Sprintf("app=s%d", i), a)
		h.call("10.1.0.11", a, identity.TCP, 9100)
	}
	return h
}

func TestQuestions(t *testing.T) {
	const (
		published = "published:shop/db:TCP/5432"
		shared    = "shared:shop/db:TCP/5432"
		scraper   = "scraper:monitoring/scraper"
		first     = "198.51.100.66 " + dbAddr + " 5432"
		next      = "203.0.113.7 " + dbAddr + " 5432"
		client    = "10.1.0.20 " + dbAddr + " 5432"
		stranger  = strangerAddr + " " + dbAddr + " 5432"
		target    = "10.1.0.11 10.1.0.21 9100"
		newTarget = "10.1.0.11 " + strangerAddr + " 9100"
		newPort   = "10.1.0.11 " + strangerAddr + " 5432"
	)
	one := visitedBy("198.51.100.66")
	for _, tt := range []struct {
		name          string
		traffic       *shopTraffic
		options       Options
		open          []string // the IDs of the open questions
		allow, refuse []string
	}{
		{"a database of one namespace", sharedBy("shop", "shop", "shop", "shop", "shop"), Options{}, nil, []string{client}, []string{stranger}},
		{"a collector", sharedBy("a", "b", "c"), Options{}, []string{shared}, []string{client}, []string{stranger}},
		{"a collector for all", sharedBy("a", "b", "c"), answer(shared + "=cluster"), nil, []string{client, stranger}, []string{next}},
		{"a collector for its clients", sharedBy("a", "b", "c"), answer(shared + "=observed"), nil, []string{client}, []string{stranger}},

		{"one outside client", one, Options{}, []string{published}, []string{first, client}, []string{next, stranger}},
		{"these addresses", one, answer(published + "=addresses"), nil, []string{first, client}, []string{next, stranger}},
		{"everyone outside", one, answer(published + "=outside"), nil, []string{first, next, client}, []string{stranger}},
		{"nobody outside", one, answer(published + "=nobody"), nil, []string{client}, []string{first, next, stranger}},
		{"no such choice", one, answer(published + "=all"), []string{published}, []string{first}, []string{next}},
		{"many clients of one network", visitedBy(addresses("198.51.100.%d", 12)...), Options{}, []string{published}, nil, []string{next}},
		{"more clients than are recorded", visitedBy(addresses("198.51.100.%d", 40)...), Options{}, nil, []string{next}, []string{stranger}},
		{"many unrelated clients", visitedBy(addresses("198.18.%d.1", 9)...), Options{}, nil, []string{next}, []string{stranger}},
		{"many unrelated scanners", visitedBy(addresses("198.18.%d.1", 9)...), answer(published + "=nobody"), nil, nil, []string{next}},

		{"a scraper", scraped(), Options{}, []string{scraper}, []string{target}, []string{newTarget}},
		{"a scraper of known ports", scraped(), answer(scraper + "=ports"), nil, []string{target, newTarget}, []string{newPort}},
		{"a scraper of any port", scraped(), answer(scraper + "=all"), nil, []string{target, newTarget, newPort}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := tt.traffic.propose(t, tt.options)
			var open []string
			for _, q := range p.Questions {
				if q.Open() {
					open = append(open, q.ID)
				}
			}
			if diff := cmp.Diff(tt.open, open); diff != "" {
				t.Errorf("open questions (-want +got):\n%s", diff)
			}
			set := parse(t, p.YAML)
			for _, call := range slices.Concat(tt.allow, tt.refuse) {
				var from, to string
				var port uint16
				fmt.Sscan(call, &from, &to, &port)
				if got := tt.traffic.allows(set, from, to, port); got != slices.Contains(tt.allow, call) {
					t.Errorf("%s: allowed is %v:\n%s", call, got, p.YAML)
				}
			}
			// The policies record the answers, so that generating again without them changes nothing.
			if diff := cmp.Diff(p, tt.traffic.propose(t, Options{Active: set})); diff != "" {
				t.Errorf("generated again (-first +second):\n%s", diff)
			}
			narrow := tt.traffic.propose(t, Options{Active: set, ObservedOnly: true})
			if rules := beyondObserved(narrow); len(rules) > 0 || strings.Contains(narrow.YAML, "network: world") || strings.Contains(narrow.YAML, "{}") {
				t.Errorf("ObservedOnly wrote %q:\n%s", rules, narrow.YAML)
			}
		})
	}
}

// beyondObserved lists the rules that allow more than recorded connections.
func beyondObserved(p api.Proposal) (out []string) {
	for _, x := range p.Policies {
		for _, r := range x.Rules {
			if r.Basis == api.BasisWider || r.Basis == api.BasisInferred {
				out = append(out, fmt.Sprint(r.Basis, " ", r.Reason, ": ", r.Direction, " ", r.Service, " ", r.Peer, " ", r.Ports))
			}
		}
	}
	return out
}

// TestDeniedClientIsNoEvidence covers the edge that stands for all public clients of a port, allowed or not.
func TestDeniedClientIsNoEvidence(t *testing.T) {
	h := visitedBy("198.51.100.66")
	active := parse(t, h.propose(t, Options{}).YAML)
	for _, a := range addresses("198.18.%d.1", 20) {
		h.call(a, dbAddr, identity.TCP, 5432)
		h.refuse()
	}
	p := h.propose(t, Options{Active: active})
	if set := parse(t, p.YAML); !h.allows(set, "198.51.100.66", dbAddr, 5432) || h.allows(set, "198.18.1.1", dbAddr, 5432) {
		t.Errorf("want only the client that policy allows:\n%s", p.YAML)
	}
}

func TestAnswersStayInTheirNamespace(t *testing.T) {
	h := visitedBy("198.51.100.66")
	active := parse(t, `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, spec: {podSelector: {}}, metadata: {name: db, namespace: staging,
  annotations: {bulkhead.dev/answers: "published:db:TCP/5432=outside published:shop/db:TCP/5432=outside"}}}`)
	if p := h.propose(t, Options{Active: active}); len(p.Questions) != 1 || !p.Questions[0].Open() {
		t.Errorf("a policy of staging answered for shop: %+v", p.Questions)
	}
}

func TestReasons(t *testing.T) {
	h := sharedBy("shop")
	h.pod("kube-system/dns-1", "k8s-app=kube-dns", "10.1.0.53")
	h.ix.SetResolvers([]netip.Addr{netip.MustParseAddr("10.1.0.53")})
	h.view = h.ix.View()
	h.call("10.1.0.20", "10.1.0.53", identity.UDP, 53)
	h.call("10.1.0.20", "198.51.100.53", identity.UDP, 53)
	for _, a := range addresses("198.51.100.%d", 9) {
		h.call("10.1.0.20", a, identity.TCP, 443)
	}
	want := []string{
		"wider resolver: ingress kube-system/kube-dns every pod [TCP/53 UDP/53]",
		"wider hosts: egress shop/s0 every public address [TCP/443]",
		"inferred dns-over-tcp: egress shop/s0 198.51.100.53 [TCP/53]",
	}
	if diff := cmp.Diff(want, beyondObserved(h.propose(t, answer("hosts:shop/s0:TCP/443=public")))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	narrow := h.propose(t, Options{ObservedOnly: true})
	if rules := beyondObserved(narrow); len(rules) > 0 {
		t.Errorf("ObservedOnly wrote %q", rules)
	}
	allowed(t, parse(t, narrow.YAML), h.view, h.log)
}
