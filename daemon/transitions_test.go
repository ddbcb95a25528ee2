package daemon

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/holder"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// policyOf returns a policy for one direction of an app.
func policyOf(app, direction string, rules ...string) api.File {
	return api.File{Name: app + ".yaml", Data: fmt.Sprintf("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: shop}\n"+
		"spec: {podSelector: {matchLabels: {app: %[1]s}}, policyTypes: [%s], %s: [%s]}\n",
		app, direction, strings.ToLower(direction), strings.Join(rules, ", "))}
}

// udpSocket binds a socket in the pod.
func (p *pod) udpSocket(a netip.Addr, port uint16) (c *net.UDPConn) {
	p.n.t.Helper()
	p.n.must(in(p.ns, func() (err error) {
		c, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, port)))
		return err
	}))
	p.n.t.Cleanup(func() { c.Close() })
	p.n.must(c.SetReadDeadline(soon()))
	return c
}

func sendDatagram(from, to *net.UDPConn, until time.Time) error {
	_, err := from.WriteTo([]byte("x"), to.LocalAddr())
	if err = errors.Join(err, to.SetReadDeadline(until)); err == nil {
		_, err = to.Read(make([]byte, 8))
	}
	return err
}

// whileChanging repeats a call during some changes.
func whileChanging(t *testing.T, call func() error, changes func()) {
	var done atomic.Bool
	var caller sync.WaitGroup
	defer caller.Wait()
	defer done.Store(true)
	caller.Go(func() {
		for ; !done.Load(); time.Sleep(200 * time.Microsecond) {
			if err := call(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	changes()
}

// staysDenied sends datagrams during some changes, and requires that none arrives.
func staysDenied(t *testing.T, from, to *net.UDPConn, changes func()) {
	t.Helper()
	whileChanging(t, func() error {
		_, _ = from.WriteTo([]byte("x"), to.LocalAddr()) // a denial may be an error
		return nil
	}, changes)
	_ = to.SetDeadline(silence())
	if _, err := to.Read(make([]byte, 8)); err == nil {
		t.Errorf("a denied datagram has reached %s", to.LocalAddr())
	}
}

func (p *process) wantNoAlertAboutItself() {
	p.n.t.Helper()
	for _, a := range slices.Concat(p.alertsOf(alert.Tamper), p.alertsOf(alert.RawSocket)) {
		p.n.t.Errorf("alert %s: %s", a.Kind, a.Reason)
	}
}

// Each policy allows one host and denies another, in its own way. Every pair of them is a change.
func TestChangeOfNamesHasNoThirdState(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	db, banned := mustAddr("203.0.113.10"), mustAddr("203.0.113.200")
	o := newOutside(n, map[string]string{"db.example.com": db.String(), "banned.example.com": banned.String()})
	o.serve(8080)
	web := o.client(d, "web-1")
	const ban = "{action: Deny, to: [{ipBlock: {cidr: 203.0.113.200/32}}]}"
	spellings := [][]string{
		{"{to: [{dnsName: db.example.com}], ports: [{port: 8080}, {port: 9000, protocol: UDP}]}"},
		{"{to: [{ipBlock: {cidr: 203.0.113.0/25}}]}"},
		{"{to: [{dnsName: '*.example.com'}]}", ban},
		{"{to: [{ipBlock: {cidr: 203.0.113.0/24}}, {dnsName: other.example.com}]}", ban},
		{"{to: [{dnsName: db.example.com}, {ipBlock: {cidr: 192.0.2.0/24}}], ports: [{protocol: TCP}, {protocol: UDP}]}"},
	}
	d.apply("enforce", policyOf("web", "Egress", spellings[0]...))
	n.must(errors.Join(o.lookUp(web, "db.example.com"), o.lookUp(web, "banned.example.com")))
	pooled, err := web.dial(db, 8080)
	n.must(err)
	defer pooled.Close()

	client, server := web.udpSocket(web.v4, 0), o.udpSocket(db, 9000)
	allowed := func() error {
		_ = pooled.SetDeadline(soon()) // the write reports a closed connection
		_, err := pooled.Write([]byte("x"))
		return errors.Join(err, o.lookUp(web, "db.example.com"), sendDatagram(client, server, soon()), sendDatagram(server, client, soon()))
	}
	staysDenied(t, client, o.udpSocket(banned, 9000), func() {
		whileChanging(t, allowed, func() {
			for i, first := range spellings {
				for _, second := range spellings[:i] {
					for _, rules := range [][]string{first, second, first} {
						d.apply("enforce", policyOf("web", "Egress", rules...))
					}
				}
			}
		})
	})
	d.wantNoAlertAboutItself()
}

func TestDenialMovesBetweenEnds(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	const narrow = "{ports: [{port: 9001, protocol: UDP}]}"
	d.apply("enforce", policyOf("web", "Egress", narrow), policyOf("cart", "Ingress", "{}"))

	client, server := web.udpSocket(web.v4, 0), cart.udpSocket(cart.v4, 9001)
	allowed := func() error {
		return errors.Join(sendDatagram(client, server, soon()), sendDatagram(server, client, soon()))
	}
	staysDenied(t, client, cart.udpSocket(cart.v4, 9000), func() {
		whileChanging(t, allowed, func() {
			for range 10 {
				d.apply("enforce", policyOf("web", "Egress", "{}"), policyOf("cart", "Ingress", narrow))
				d.apply("enforce", policyOf("web", "Egress", narrow), policyOf("cart", "Ingress", "{}"))
			}
		})
	})
	if w, err := d.workload(cart.id); err != nil || w.Denied > 0 {
		t.Errorf("the server still holds %d denials, %v", w.Denied, err)
	}
	d.wantNoAlertAboutItself()
}

func TestDenialMovesOutOfLargeGroup(t *testing.T) {
	t.Parallel()
	l := newBlocklistLab(t, "1")
	alsoInline := globalPolicy("blocklist",
		"isolate: false, egress: [{action: Deny, to: [{addressGroup: blocked}]}, {action: Deny, to: [{ipBlock: {cidr: 203.0.113.4/30}}]}]")
	l.d.apply("enforce", withBad, denyEgress)

	staysDenied(t, l.web.udpSocket(l.web.v4, 0), l.bad.udpSocket(l.bad.v4, 9000), func() {
		for range 5 {
			l.d.apply("enforce", largeGroup(300), alsoInline)
			l.d.apply("enforce", withBad, denyEgress)
		}
	})
}

// The namespace and the guard change at different moments, which frames of a call that changes its verdict can meet.
func TestOwnChangesRaiseNoAlert(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	client, server := web.udpSocket(web.v4, 0), cart.udpSocket(cart.v4, 9000)
	send := func() error {
		_, _ = client.WriteTo([]byte("x"), server.LocalAddr())
		return nil
	}
	whileChanging(t, send, func() {
		for range 10 {
			d.apply("enforce", policyOf("web", "Egress", "{}", "{action: Deny, to: [{podSelector: {}}]}"))
			d.apply("enforce", policyOf("web", "Egress", "{}"))
		}
	})
	d.wantNoAlertAboutItself()
}

func TestKillDuringReplacement(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	old, next := n.pod("web-1"), n.pod("web-2")
	d.add(old)
	d.apply("enforce", policyOf("web", "Egress"))
	d.stop() // the store has the pod

	// The store forgets a pod a moment after its rules are gone, and a record precedes the rules of the next.
	d = n.start()
	d.cni(old.request("DEL"))
	var adding sync.WaitGroup
	adding.Go(func() { _ = d.try(next.request("ADD")) })
	for until := soon(); time.Now().Before(until); time.Sleep(100 * time.Microsecond) {
		if copies, _ := store.CopiesBeside(filepath.Join(n.dir, "api.sock")).List(); copies[next.id].ID != "" {
			break
		}
	}
	d.kill()
	adding.Wait()

	d = n.start()
	d.add(next)
	d.cni(next.request("CHECK"))
	d.wantNoAlertAboutItself()
}

func TestRestoreKeepsResolvedNames(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	o := newOutside(n, map[string]string{"api.example.com": "203.0.113.10"})
	o.serve(8080)
	web := o.client(d, "web-1")
	d.apply("enforce", webByName)
	d.stop()
	file := filepath.Join(n.dir, "state", "state.db")
	backup, err := os.ReadFile(file)
	n.must(err)

	d = n.start()
	d.cni(web.request("CHECK"))
	n.must(o.lookUp(web, "api.example.com"))
	d.stop()
	n.must(os.WriteFile(file, backup, 0o600))
	n.start().cni(web.request("CHECK"))
	n.must(web.reaches(mustAddr("203.0.113.10"), 8080))
}

func TestUDPSessionBeforeRules(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	web, cart := n.pod("web-1"), n.pod("cart-1")
	for _, p := range []*pod{web, cart} {
		n.must(cni.Journal{Dir: filepath.Join(n.dir, "pending")}.Add(cni.Pending{Time: time.Now(), Request: p.request("ADD")}))
	}
	client, server := web.udpSocket(web.v4, 0), cart.udpSocket(cart.v4, 7844)
	n.must(sendDatagram(client, server, soon()))
	d := n.start()
	for _, p := range []*pod{web, cart} {
		eventually(t, "the rules", func() error { return d.try(p.request("CHECK")) })
	}

	n.must(sendDatagram(server, client, soon()))
	eventually(t, "the edge", func() error {
		return d.sees("shop/web shop/cart UDP/7844")
	})
	const port = "{ports: [{port: 7844, protocol: UDP}]}"
	d.apply("enforce", policyOf("web", "Ingress"), policyOf("cart", "Ingress", port))
	eventually(t, "the server's next datagram", func() error {
		return sendDatagram(server, client, silence())
	})
	if edges := d.edges(); len(edges) != 1 {
		t.Errorf("the graph has %v", slices.Sorted(maps.Keys(edges)))
	}
}

// The holder's copy of a socket changes the tables without an event, as another daemon would have.
func TestCheckRulesReadsKernel(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	path := n.holder()
	d, cart, bad := n.victim("holder: " + path)
	d.apply("enforce", policyOf("cart", "Ingress"))
	if problems, err := d.client.CheckRules(ctx); err != nil || len(problems) > 0 {
		t.Fatalf("intact rules: %+v, %v", problems, err)
	}

	c, err := holder.Dial(path)
	n.must(err)
	defer c.Close()
	sockets, err := c.List()
	n.must(err)
	for _, f := range sockets {
		defer f.Close()
	}
	cookie, err := netns.Cookie(cart.path())
	n.must(err)
	ns, err := firewall.Open(firewall.Config{NetNS: cart.path(), Node: "/run/netns/" + n.name, Socket: sockets[dataplane.HolderKey(cookie)]})
	n.must(err)
	_, err = ns.Apply(firewall.Compile(firewall.Spec{Mode: policy.Learn}))
	n.must(errors.Join(err, ns.Close()))

	problems, err := d.client.CheckRules(ctx)
	if err != nil || len(problems) != 1 || !problems[0].Differs || problems[0].Workload != "shop/cart-1" {
		t.Errorf("other rules: %+v, %v", problems, err)
	}
	eventually(t, "the repair", func() error { return bad.isDenied(cart.v4, 8080) })
}
