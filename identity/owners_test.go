package identity

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

// A running workload owns an address that it gets from a workload that started later, also after a restart of the daemon.
func TestAddressAddedLater(t *testing.T) {
	for _, network := range []string{"", "shop"} {
		ix := NewIndex("n1")
		at := clock(ix)
		proxy := cni("proxy", "proxy", at(10), "10.1.0.2")
		ix.Upsert(proxy)
		ix.Upsert(cni("job", "job", at(20), "10.2.0.3"))
		at(30)
		ix.Withdraw("job", SourceCNI)
		at(40)
		proxy.Addrs = addrs("10.1.0.2", "10.2.0.3")
		proxy.Networks = map[netip.Addr]string{proxy.Addrs[1]: network}
		ix.Upsert(proxy)
		want(t, "now", owner(ix, "10.2.0.3", time.Time{}), "proxy")
		want(t, "before", owner(ix, "10.2.0.3", at(25)), "job")

		restarted := NewIndex("n1")
		former, _ := ix.FormerOwners(time.Time{})
		restarted.RestoreFormerOwners(former)
		restarted.Upsert(proxy)
		want(t, "after a restart", owner(restarted, "10.2.0.3", time.Time{}), "proxy")
	}
}

// exchange is an index in which the pods cart and admin of node n2 exchange their addresses.
type exchange struct {
	*Index
	at      func(int) time.Time
	started map[string]time.Time
}

func newExchange() exchange {
	x := exchange{Index: NewIndex("n1")}
	x.at = clock(x.Index)
	x.started = map[string]time.Time{"cart": x.at(1), "admin": x.at(2)}
	x.SetServices([]KubeService{{Namespace: "shop", Name: "cart", Selector: Labels{"app": "cart"}, Addrs: addrs("10.96.0.7"),
		Ports: []ServicePort{{Port: 80, Target: 8080}}}})
	x.at(100)
	return x
}

func (x exchange) object(name, addr string) {
	x.Upsert(Workload{ID: "pod:" + name, Namespace: "shop", Name: name, Node: "n2", Labels: Labels{"app": name}, Addrs: addrs(addr),
		Source: SourceKube, Since: x.started[name]})
}

func (x exchange) report(node, name, addr string) {
	x.Upsert(Workload{ID: node + "/" + name, Namespace: "shop", Name: name, Node: node, Labels: Labels{"app": name}, Addrs: addrs(addr),
		Source: SourceGossip, Since: x.now()})
}

func (x exchange) owners() string {
	return fmt.Sprint(x.View().Peer(addrs("10.0.0.2")[0]), x.View().Peer(addrs("10.0.0.3")[0]))
}

// Whatever the order of reports and objects, the running daemon of a node decides among its pods.
func TestExchangedAddresses(t *testing.T) {
	steps := []func(exchange){
		func(x exchange) { x.object("cart", "10.0.0.2") },
		func(x exchange) { x.object("admin", "10.0.0.3") },
		func(x exchange) { x.report("n2", "cart", "10.0.0.3") },
		func(x exchange) { x.report("n2", "admin", "10.0.0.2") },
		func(x exchange) { x.SetLiveNodes(map[string]bool{"n2": true}) },
	}
	for _, order := range orders(len(steps)) {
		x := newExchange()
		for second, i := range order {
			x.at(100 + second)
			steps[i](x)
		}
		want(t, fmt.Sprint("outdated objects, order ", order), x.owners(), "shop/admin shop/cart")
		x.object("cart", "10.0.0.3")
		want(t, fmt.Sprint("one outdated object, order ", order), x.owners(), "shop/admin shop/cart")
		x.object("admin", "10.0.0.2")
		x.SetLiveNodes(nil)
		want(t, fmt.Sprint("current objects, order ", order), owner(x.Index, "10.0.0.2", time.Time{})+" "+owner(x.Index, "10.0.0.3", time.Time{}),
			"pod:admin pod:cart")
	}
}

// orders returns all permutations of the numbers below n.
func orders(n int) (out [][]int) {
	if n == 0 {
		return [][]int{nil}
	}
	for _, rest := range orders(n - 1) {
		for i := range n {
			out = append(out, append(append(rest[:i:i], n-1), rest[i:]...))
		}
	}
	return out
}

// Pod objects decide against a daemon that is down, and against any other node.
func TestReportsThatDoNotDecide(t *testing.T) {
	x := newExchange()
	x.SetLiveNodes(map[string]bool{"n3": true})
	x.object("cart", "10.0.0.2")
	x.object("admin", "10.0.0.3")
	x.report("n2", "admin", "10.0.0.2")
	x.report("n3", "cart", "10.0.0.3")
	want(t, "owners", x.owners(), "shop/cart shop/admin")
}

// Without gossip, the objects alone end in the right state, even if a daemon starts between their updates.
func TestExchangedAddressesOfObjects(t *testing.T) {
	x := newExchange()
	x.object("cart", "10.0.0.3")
	x.object("admin", "10.0.0.3")
	x.object("admin", "10.0.0.2")
	want(t, "owners", x.owners(), "shop/admin shop/cart")
}

func TestStaleBackends(t *testing.T) {
	x := newExchange()
	x.object("cart", "10.0.0.2")
	x.object("admin", "10.0.0.3")
	before := x.View()
	x.at(200)
	x.object("admin", "10.0.0.2")
	x.object("cart", "10.0.0.3")
	v, reused := x.View(), addrs("10.0.0.2")[0]
	if w := v.FormerBackend(reused, TCP, 8080); w == nil || w.Name != "cart" || len(v.StaleBackends()) != 1 || v.FormerBackend(reused, TCP, 80) != nil {
		t.Errorf("stale backends: %+v", v.StaleBackends())
	}
	x.at(319)
	if len(before.StaleBackends()) > 0 || x.ExpireStaleBackends() {
		t.Error("the earlier view has stale backends, or they expired early")
	}
	x.at(320)
	if !x.ExpireStaleBackends() || len(x.View().StaleBackends()) > 0 || len(x.View().Since(v.Generation).VIPs) != 1 {
		t.Errorf("after two minutes: %+v, delta %+v", x.View().StaleBackends(), x.View().Since(v.Generation))
	}
}
