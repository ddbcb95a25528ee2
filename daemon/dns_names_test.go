package daemon

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// outside is a namespace that plays the world: it owns 203.0.113.0/24, with a DNS server on .53.
type outside struct {
	*pod
	mu   sync.Mutex
	zone map[string]string // name to address
}

// says puts an address into the zone: whoever has it may say what he likes.
func (o *outside) says(name, addr string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.zone[name] = addr
}

// knows looks a name up in the zone.
func (o *outside) knows(name string) (string, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	a, ok := o.zone[name]
	return a, ok
}

const testResolver = "203.0.113.53"

func newOutside(n *node, zone map[string]string) *outside {
	n.t.Helper()
	o := &outside{pod: n.pod("outside-1"), zone: zone}
	h := o.handle()
	defer h.Close()
	lo, err := h.LinkByName("lo")
	n.must(err)
	_, world, _ := net.ParseCIDR("203.0.113.0/24")
	n.must(h.RouteAdd(&netlink.Route{Dst: world, LinkIndex: lo.Attrs().Index, Type: 2 /* RTN_LOCAL */, Scope: netlink.SCOPE_HOST, Table: 255}))
	var c net.PacketConn
	n.must(in(o.ns, func() (err error) {
		c, err = net.ListenPacket("udp4", testResolver+":53")
		return err
	}))
	n.t.Cleanup(func() { c.Close() })
	go func() {
		buf := make([]byte, 512)
		for {
			k, from, err := c.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = c.WriteTo(o.answer(buf[:k]), from)
		}
	}()
	return o
}

func (o *outside) answer(query []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil
	}
	m.Response = true
	name := m.Questions[0].Name
	if a, ok := o.knows(strings.TrimSuffix(name.String(), ".")); ok {
		m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: name, Class: dnsmessage.ClassINET, TTL: 3600},
			Body: &dnsmessage.AResource{A: netip.MustParseAddr(a).As4()}}}
	}
	out, err := m.Pack()
	if err != nil {
		return nil
	}
	return out
}

// lookUp asks the resolver from a pod and waits for the answer.
func (o *outside) lookUp(p *pod, name string) error {
	return in(p.ns, func() error {
		c, err := net.Dial("udp4", testResolver+":53")
		if err != nil {
			return err
		}
		defer c.Close()
		m := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName(name + "."), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}}}
		q, err := m.Pack()
		if err != nil {
			return err
		}
		if err := c.SetDeadline(soon()); err != nil {
			return err
		}
		if _, err := c.Write(q); err != nil {
			return err
		}
		_, err = c.Read(make([]byte, 512))
		return err
	})
}

// client makes a pod of the node that has the resolver, and a way to the world.
func (o *outside) client(d *process, name string) *pod {
	o.n.t.Helper()
	p := o.n.pod(name)
	h := p.handle()
	defer h.Close()
	route(o.n.t, h, o.v4.String())
	req := p.request("ADD")
	req.Resolvers = []string{testResolver}
	d.cni(req)
	return p
}

var webByName = api.File{Name: "web.yaml", Data: `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata:
  name: web
  namespace: shop
spec:
  podSelector:
    matchLabels:
      app: web
  policyTypes: [Egress]
  egress:
  - to:
    - dnsName: "*.example.com"
    ports:
    - protocol: TCP
      port: 8080
`}

// TestNames: a policy by DNS name, from YAML to packets, through a crash.
func TestNames(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	o := newOutside(n, map[string]string{"api.example.com": "203.0.113.10", "www.example.org": "203.0.113.11", "new.example.com": "203.0.113.12"})
	o.serve(8080)
	cart := n.pod("cart-1")
	d.add(cart)
	cart.serve(8080)
	web := o.client(d, "web-1")
	o.says("inside.example.com", cart.v4.String())

	// Mode learn observes names without holding responses, so a busy machine may miss one.
	var early netip.Addr
	eventually(t, "flow by its name", func() error {
		early = early.Next()
		if !early.IsValid() {
			early = mustAddr("203.0.113.100")
		}
		name := fmt.Sprintf("early-%d.example.com", early.As4()[3])
		o.says(name, early.String())
		n.must(errors.Join(o.lookUp(web, name), web.reaches(early, 8080)))
		return wait.Poll(400*time.Millisecond, func() error {
			flows, err := d.client.Flows(ctx, api.FlowQuery{})
			if err != nil || slices.ContainsFunc(flows, func(f api.Flow) bool { return f.ServerIP == early.String() && f.Name == name }) {
				return err
			}
			return fmt.Errorf("no flow to %s has the name %s", early, name)
		})
	})
	d.apply("enforce", webByName)
	n.must(web.reaches(early, 8080)) // known since then

	api10, org11 := mustAddr("203.0.113.10"), mustAddr("203.0.113.11")
	if web.reaches(api10, 8080) == nil {
		t.Error("open before the name was looked up")
	}
	for _, name := range []string{"api.example.com", "www.example.org", "inside.example.com"} {
		n.must(o.lookUp(web, name))
	}
	held, err := web.dial(api10, 8080)
	n.must(err)
	defer held.Close()
	if web.reaches(org11, 8080) == nil {
		t.Error("a name that policy does not name opened something")
	}
	if web.reaches(cart.v4, 8080) == nil {
		t.Error("a name of the outside opened the way to a pod")
	}
	d.wantAlert(alert.DeniedBy, "about the other name's address", func(a alert.Alert) bool {
		return slices.ContainsFunc(a.Details.Edges, func(e alert.Edge) bool { return e.Server == org11.String() && e.Name == "www.example.org" })
	})
	for _, a := range d.alertsOf(alert.DeniedBy) {
		if a.Server.Addr == api10 && a.Time.After(time.Now().Add(-time.Second)) && a.Verdict.String() == "allow" {
			t.Errorf("alert about what a name opens: %+v", a)
		}
	}
	x, err := d.client.Explain(ctx, api.ExplainRequest{Client: "shop/web-1", Server: api10.String(), Protocol: "TCP", Port: 8080})
	n.must(err)
	if x.Verdict != "allow" || !strings.Contains(x.Egress.Rule, "shop/web") || !strings.Contains(fmt.Sprint(x.Notes), "api.example.com") || x.Seen == nil {
		t.Errorf("explained: %+v", x)
	}

	if tr, err := d.client.Trace(ctx, api.TraceRequest{Client: "shop/web-1", Server: "API.example.com.", Protocol: "TCP", Port: 8080}); err != nil || !tr.Agrees || tr.Outcome != api.FatePass {
		t.Errorf("traced: %+v, %v", tr, err)
	}
	eventually(t, "names stored", func() error {
		state, err := os.ReadFile(filepath.Join(n.dir, "state", "state.db"))
		if err == nil && !bytes.Contains(state, []byte("api.example.com")) {
			err = errors.New("the store does not have api.example.com")
		}
		return err
	})
	for range 2 {
		d.kill()
		if _, err := fmt.Fprintln(held, "on its own"); err != nil {
			t.Error("the connection ended with the daemon")
		}
		d = n.start()
		n.must(web.reaches(api10, 8080))
		if web.reaches(org11, 8080) == nil {
			t.Error("open after a restart")
		}
	}
	// The API answers a moment before the last workload is taken over, on a busy machine.
	eventually(t, "a name after restarts", func() error {
		if err := o.lookUp(web, "new.example.com"); err != nil {
			return err
		}
		return web.reaches(mustAddr("203.0.113.12"), 8080)
	})
}

// Only the client's node knows which names lead to an address.
func TestExplainNamedAddressOnAnotherNode(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	o := newOutside(b.n, map[string]string{"api.example.com": "203.0.113.10"})
	web := o.client(b, "web-1")
	b.do(api.ApplyRequest{Files: []api.File{webByName}, Mode: "enforce", Wait: "1m"})
	a.knows("web-1")
	b.n.must(o.lookUp(web, "api.example.com"))

	for server, want := range map[string]string{"203.0.113.10": "allow", "203.0.113.11": "deny", "api.example.com": "allow"} {
		for _, d := range []*process{a, b} {
			x, err := d.client.Explain(ctx, api.ExplainRequest{Client: "shop/web", Server: server, Protocol: "TCP", Port: 8080})
			if err != nil || x.Policy != want {
				t.Errorf("%s on %s: got %q, %v; want %s", server, d.n.name, x.Policy, err, want)
			}
		}
	}
}

// The replica on a dead node knows no name, which must not make the calls of the others appear denied.
func TestExplainNamedAddressBesideDeadNode(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, b, dead := l.start(0), l.start(1), l.start(2)
	o := newOutside(b.n, map[string]string{"api.example.com": "203.0.113.10"})
	web := o.client(b, "web-1")
	dead.add(dead.n.pod("web-2"))
	b.do(api.ApplyRequest{Files: []api.File{webByName}, Mode: "enforce", Wait: "1m"})
	a.knows("web-1")
	a.knows("web-2")
	b.knows("web-2")
	b.n.must(o.lookUp(web, "api.example.com"))

	explain := func(server, want, note string) {
		t.Helper()
		for _, d := range []*process{a, b} {
			x, err := d.client.Explain(ctx, api.ExplainRequest{Client: "shop/web", Server: server, Protocol: "TCP", Port: 8080})
			if err != nil || x.Policy != want || !strings.Contains(strings.Join(x.Notes, "\n"), note) {
				t.Errorf("%s on %s: got %q with %q, %v; want %s with %q", server, d.n.name, x.Policy, x.Notes, err, want, note)
			}
		}
	}
	explain("203.0.113.10", "deny", "1 of 2 pairs of workloads are denied")
	dead.kill()
	explain("203.0.113.10", "allow", "shop/web-2 is assumed to know 203.0.113.10 under the names of the other replicas")
	explain("203.0.113.11", "deny", "")
}

// TestNameOfAllowedAddress verifies that a denied name that leads to an allowed address is offered in review, and is not
// generated.
func TestNameOfAllowedAddress(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	o := newOutside(n, map[string]string{"api.example.com": "203.0.113.10", "a.example.org": "203.0.113.10"})
	o.serve(8080)
	d.apply("enforce", webByName)
	web := o.client(d, "web-1")
	n.must(errors.Join(o.lookUp(web, "api.example.com"), o.lookUp(web, "a.example.org")))
	eventually(t, "the denied name in review", func() error {
		n.must(web.reaches(mustAddr("203.0.113.10"), 8080))
		review, err := d.client.Review(ctx)
		if err == nil && (len(review.Alerted) != 1 || !slices.Equal(review.Alerted[0].Names, []string{"a.example.org"})) {
			err = fmt.Errorf("%+v", review)
		}
		return err
	})
	d.wantAlert(alert.DeniedBy, "that the denied name passed", func(a alert.Alert) bool {
		return a.Server.Name == "a.example.org" && strings.HasSuffix(a.Title, "let through") && strings.Contains(a.Reason, "api.example.com")
	})
	text, err := d.client.Generate(ctx, "", "", "native")
	if err != nil || !strings.Contains(text, "dnsName: api.example.com") || strings.Contains(text, "dnsName: a.example.org") {
		t.Errorf("generated (%v):\n%s", err, text)
	}
}

// TestNameResolvedWhileDown verifies that a response that arrived while no daemon ran still opens its address, without
// an alert, if a workload of the service has called or resolved that address before.
func TestNameResolvedWhileDown(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	o := newOutside(n, map[string]string{"api.example.com": "203.0.113.10", "told.example.com": "203.0.113.12"})
	o.serve(8080)
	api, resolved := mustAddr("203.0.113.10"), mustAddr("203.0.113.12")
	d.apply("enforce", webByName)
	old, web := o.client(d, "web-1"), o.client(d, "web-2")
	n.must(o.lookUp(old, "api.example.com"))
	n.must(o.lookUp(old, "told.example.com"))
	n.must(old.reaches(api, 8080))
	eventually(t, "the edge", func() error {
		if d.edges()["shop/web 203.0.113.10 TCP/8080"].Count == 0 {
			return fmt.Errorf("%+v", d.edges())
		}
		return nil
	})
	d.stop()
	n.must(o.lookUp(web, "api.example.com"))
	n.must(o.lookUp(web, "told.example.com"))
	d = n.start()
	for _, addr := range []netip.Addr{api, resolved} { // the first packet is dropped
		eventually(t, addr.String()+" is open", func() error { return web.reaches(addr, 8080) })
	}
	if web.reaches(mustAddr("203.0.113.11"), 8080) == nil {
		t.Error("an address that the name never had is open")
	}
	d.wantAlert(alert.DeniedBy, "about that address", func(a alert.Alert) bool { return a.Server.Addr == mustAddr("203.0.113.11") })
	for _, a := range d.alertsOf(alert.DeniedBy) {
		if a.Server.Addr == api || a.Server.Addr == resolved {
			t.Errorf("alert %+v", a)
		}

		// The daemon cannot tell this address from that of a name which it has missed.
		if a.Fix != "" || len(a.Details.Advice)+len(a.Details.Commands) > 0 || !strings.Contains(a.Advice, "restart the client") {
			t.Errorf("got the advice %q, %+v and the fix %q, want no rule for the address", a.Advice, a.Details.Advice, a.Fix)
		}
	}

	// A workload that began after the daemon has missed no response.
	if o.client(d, "web-3").reaches(mustAddr("203.0.113.11"), 8080) == nil {
		t.Error("the address is open for a new workload")
	}
	eventually(t, "the advice for the address", func() error {
		raw, err := d.client.Alerts(t.Context(), string(alert.DeniedBy), 0)
		if text := fmt.Sprintf("%s", raw); err != nil || !strings.Contains(text, " 203.0.113.11:TCP/8080") {
			return fmt.Errorf("got %s, %v", text, err)
		}
		return nil
	})
}

// TestNameClosedMeanwhile: an address that a workload knows by name, and that the kernel closed while no daemon ran, is
// open again after the start, and nobody is blamed for having tried it.
func TestNameClosedMeanwhile(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	line := "holder: " + n.holder()
	d := n.start(line)
	o := newOutside(n, map[string]string{"api.example.com": "203.0.113.10"})
	o.serve(8080)
	known, other := mustAddr("203.0.113.12"), mustAddr("203.0.113.11")
	d.apply("enforce", webByName)
	web := o.client(d, "web-1")
	n.must(o.lookUp(web, "api.example.com"))
	n.must(web.reaches(mustAddr("203.0.113.10"), 8080))
	d.stop()
	n.knowsName("api.example.com", known)
	for _, a := range []netip.Addr{known, other} {
		if web.reaches(a, 8080) == nil {
			t.Errorf("%s is open", a)
		}
	}
	d = n.start(line)
	eventually(t, "the known address is open", func() error { return web.reaches(known, 8080) })
	d.wantAlert(alert.DeniedBy, "about the other address", func(a alert.Alert) bool {
		return slices.ContainsFunc(a.Details.Edges, func(e alert.Edge) bool { return e.Server == other.String() })
	})
	for _, a := range d.alertsOf(alert.DeniedBy) {
		if len(a.Details.Edges) != 1 {
			t.Errorf("alert %+v", a)
		}
	}
}

// knowsName makes the state of a stopped daemon know a name's address, for every workload that knows any.
func (n *node) knowsName(name string, addr netip.Addr) {
	n.t.Helper()
	s, err := store.Open(filepath.Join(n.dir, "state"))
	n.must(err)
	all, err := s.Names()
	n.must(err)
	if len(all) == 0 {
		n.t.Fatal("no workload knows a name")
	}
	for id, w := range all {
		w.Names = append(w.Names, flow.KnownName{Name: name, Addr: addr, Until: time.Now().Add(time.Hour)})
		all[id] = w
	}
	n.must(s.PutNames(all))
	n.must(s.Close())
}

// TestNameInQuarantine: an outside host that a workload called by name is denied for the quarantine, not for an old lookup.
func TestNameInQuarantine(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: alert", "responses: [{kinds: [denied], do: quarantine, for: 1h, severity: low}]")
	out := newOutside(n, map[string]string{"api.example.com": "203.0.113.7"})
	out.serve(443)
	web, cart := out.client(d, "web-1"), n.pod("cart-1")
	d.add(cart)
	cart.serve(8080)
	api := mustAddr("203.0.113.7")
	n.must(out.lookUp(web, "api.example.com"))
	n.must(web.reaches(api, 443))
	d.apply("", fixture.Allowing("cart", "nobody"))
	n.must(web.reaches(cart.v4, 8080))
	d.responded("shop/web", "shop/web-1 is in quarantine")
	eventually(t, "the outside host is denied", func() error { return web.isDenied(api, 443) })
	n.must(web.isDenied(api, 443)) // the quarantine may have ended the previous connection, which raises no alert
	d.wantAlert(alert.DeniedBy, "that says why", func(a alert.Alert) bool {
		for _, e := range a.Details.Edges {
			if e.Name == "api.example.com" {
				if !strings.Contains(e.Reason, "it is in quarantine until") {
					t.Errorf("reason: %s", e.Reason)
				}
				return true
			}
		}
		return false
	})
}
