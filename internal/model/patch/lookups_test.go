package patch

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

func egressTo(peer string, ports ...int) string {
	var list []string
	for _, port := range ports {
		list = append(list, fmt.Sprintf("{port: %d}", port))
	}
	return "{to: [{" + peer + "}], ports: [" + strings.Join(list, ", ") + "]}"
}

func webCalls(rules ...string) string {
	return native("p", web+", policyTypes: [Egress], egress: ["+strings.Join(rules, ", ")+"]")
}

func webLooksUp(names ...string) string {
	return native("web-lookups", web+", isolate: false, lookups: {names: ["+strings.Join(names, ", ")+"]}")
}

// outcome is an intent of shop/web, such as "allow a.example 443" or "deny a.example lookup", with its result.
type outcome struct {
	name     string
	policies []string
	intent   string
	address  string // at which shop/web has called a.cdn.example (an alias for edge.example) on port 443, if any
	want     string // the summary; "…" stands for the rest of it
}

func (c outcome) run(t *testing.T) { c.runWith(t, nil) }

// runWith is like run, for a client that has received some DNS responses about the server.
func (c outcome) runWith(t *testing.T, known []resolve.Resolution) {
	words := strings.Fields(c.intent)
	r := api.PatchRequest{Deny: words[0] == "deny"}
	if words[2] == api.ProtocolLookup {
		r.Calls = []api.Call{{Connection: api.Connection{Client: "shop/web", Server: words[1], Protocol: api.ProtocolLookup}}}
	} else {
		r = request(t, words[0]+" shop/web "+words[1]+" "+words[2])
	}
	if len(words) > 3 {
		r.Until = time.Now().Add(time.Hour)
	}

	source := sourceOf(t, cluster(), c.policies...)
	source.Resolutions = func(identity.Service, string) []resolve.Resolution { return known }
	if c.address != "" {
		e := flow.Edge{Key: flow.Key{
			Client:   flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "web"}},
			Server:   flow.End{Kind: identity.World, Name: "a.cdn.example"},
			Protocol: identity.TCP,
			Port:     443,
		}}
		e.Addrs.Items = []flow.Seen[netip.Addr]{{What: netip.MustParseAddr(c.address)}}
		e.Names.Items = []flow.Seen[flow.DNSName]{{What: "a.cdn.example"}, {What: "edge.example"}}
		source.Edges = []flow.Edge{e}
	}

	got, _ := summary(source, r)
	rest := got
	for part := range strings.SplitSeq(c.want, "…") {
		_, after, found := strings.Cut(rest, part)
		if !found || (!strings.Contains(c.want, "…") && got != c.want) {
			t.Fatalf("got  %s\nwant %s", got, c.want)
		}
		rest = after
	}
}

func TestLookups(t *testing.T) {
	var full []string
	for i := range 256 {
		full = append(full, fmt.Sprintf("host%d.pay.example", i))
	}
	var inner []string
	for _, word := range []string{"static", "assets", "images"} {
		inner = append(inner, fmt.Sprintf("'*%s*.%[1]s.example'", word))
	}
	world := egressTo("network: world", 443)
	name := egressTo("dnsName: a.cdn.example", 8443)
	shadow := native("web-lookups", web+", mode: shadow, isolate: false, lookups: {}")
	const gains, loses = "; shop/web +DNS lookups ", "; shop/web -DNS lookups "

	for _, c := range []outcome{
		{"a name", []string{webLooksUp()}, "allow a.example lookup", "", "web-lookups" + gains + "a.example"},
		{"a list that selects by name", []string{native("web-lookups", "podSelector: {matchLabels: {bulkhead.dev/service: web}}, isolate: false, lookups: {}")},
			"allow a.example lookup", "", "web-lookups" + gains + "a.example"},
		{"a covered name", []string{webLooksUp("'*.cdn.example'")}, "allow a.cdn.example lookup", "", ""},
		{"a wider pattern", []string{webLooksUp("'?.cdn.example'")}, "allow *.cdn.example lookup", "", "web-lookups" + gains + "*.cdn.example"},
		{"every name", []string{webLooksUp("a.example")}, "allow * lookup", "", "web-lookups" + gains + "every outside name"},
		{"not every name", []string{webLooksUp("a.example", "'*'")}, "deny * lookup", "", "web-lookups" + loses + "every outside name"},
		{"a pattern takes its names", []string{webLooksUp("a.cdn.example")}, "deny *.cdn.example lookup", "", "web-lookups" + loses + "a.cdn.example"},
		{"a pattern and a rule", []string{webLooksUp(), webCalls(name)}, "deny *.cdn.example lookup", "", "…allowed by shop/p egress[0]"},
		{"no list", nil, "deny a.example lookup", "", "…no policy restricts lookups…bulkhead protect shop/web --lookups"},

		{"too many names", []string{webLooksUp(full...)}, "allow a.example lookup", "", "the lookup of…257 names…*.pay.example"},
		{"too many by a rule", []string{webLooksUp(full...), webCalls()}, "allow a.example 443", "", "shop/web → …257 names…*.pay.example"},
		{"a wildcard for them", []string{webLooksUp(full...)}, "allow *.pay.example lookup", "", "web-lookups" + gains + "*.pay.example"},
		{"too complex", []string{webLooksUp(inner...)}, "allow *a??????????????????b*.up.example lookup", "", "the lookup of…wildcards within labels…such as *."},

		{"a call that a range allows", []string{webLooksUp(), webCalls(world)}, "allow a.example 443", "", "p" + gains + "a.example"},
		{"for an hour", []string{webLooksUp(), webCalls(world)}, "allow a.example 443 1h", "", "web-to-a-example" + gains + "a.example"},
		{"with a shadow", []string{shadow, webCalls(world)}, "allow a.example 443", "", "p"},
		{"other ports keep the lookup", []string{webLooksUp(), webCalls(world, name)}, "deny a.cdn.example 8443", "", "p; web-lookups; shop/web -TCP/8443 a.cdn.example"},
		{"the lookup stops the call", []string{webLooksUp(), webCalls(world)}, "deny a.example 443", "", ""},
	} {
		t.Run(c.name, c.run)
	}
}

func TestNamesOverlapAddresses(t *testing.T) {
	pattern := egressTo("dnsName: '*.cdn.example'", 443)
	name := egressTo("dnsName: a.cdn.example", 443)
	block := egressTo("ipBlock: {cidr: 203.0.113.0/24}", 443)
	blocked := native("block", web+", isolate: false, egress: [{action: Deny, to: [{ipBlock: {cidr: 203.0.113.9/32}}]}]")

	for _, c := range []outcome{
		{"an address", []string{webCalls(pattern)}, "deny 203.0.113.9 443", "",
			"deny-web-to-203-0-113-9; shop/web -TCP/443 203.0.113.9 under a DNS name"},
		{"a range", []string{webCalls(pattern)}, "deny 203.0.113.0/24 443", "",
			"deny-web-to-203-0-113-0-24; shop/web -TCP/443 203.0.113.0/24 under a DNS name"},
		{"another port", []string{webCalls(pattern)}, "deny 203.0.113.9 80", "", ""},
		{"a name does not allow its address", []string{webCalls(pattern)}, "allow 203.0.113.9 443", "", "p; shop/web +TCP/443 203.0.113.9"},
		{"a name in a range", []string{webCalls(block)}, "deny a.cdn.example 443", "203.0.113.9",
			"…still passes: rule shop/p egress[0]…bulkhead deny shop/web 203.0.113.9 TCP/443"},
		{"a name elsewhere", []string{webCalls(name, block)}, "deny a.cdn.example 443", "198.51.100.9", "p; shop/web -TCP/443 a.cdn.example"},
		{"an unknown address", []string{webCalls(name, block)}, "deny a.cdn.example 443", "", "p; …may still pass…203.0.113.0/24…"},
		{"the target of an alias", []string{webCalls(name)}, "deny edge.example 443", "203.0.113.9", "…still passes…deny shop/web a.cdn.example TCP/443"},
		{"at a denied address", []string{webCalls(name), blocked}, "deny edge.example 443", "203.0.113.9",
			"…is blocked now, but would pass at a new address: it is an alias of a.cdn.example…deny shop/web a.cdn.example TCP/443"},
		{"beside a denied address", []string{webCalls(name), blocked}, "deny edge.example 443", "203.0.113.10", "…still passes…"},
		{"its other ports", []string{webCalls(name)}, "deny edge.example 80", "203.0.113.9", ""},
		{"its lookup", []string{webCalls(name), webLooksUp()}, "deny edge.example lookup", "203.0.113.9", "…still passes…shop/p egress[0]…"},
		{"a denied address", []string{webCalls(), blocked}, "allow a.cdn.example 443", "203.0.113.9", "…denies its address 203.0.113.9…"},
	} {
		t.Run(c.name, c.run)
	}
}

func TestHostsWithoutRecordedCalls(t *testing.T) {
	name, world := egressTo("dnsName: a.cdn.example", 443), egressTo("network: world", 443)
	block := egressTo("ipBlock: {cidr: 203.0.113.0/24}", 443)
	blocked := native("block", web+", isolate: false, egress: [{action: Deny, to: [{ipBlock: {cidr: 203.0.113.9/32}}]}]")
	records := webLooksUp("_db._tcp.corp.example", "db1.corp.example")

	alias := []resolve.Resolution{{Asked: "a.cdn.example"}}
	target := egressTo("dnsName: edge.example", 443)
	leads := []resolve.Resolution{{Asked: "a.cdn.example", Addr: netip.MustParseAddr("203.0.113.9"), Names: []string{"a.cdn.example", "edge.example"}}}
	srv := []resolve.Resolution{{Asked: "_db._tcp.corp.example", SRV: true}}
	moved := []resolve.Resolution{
		{Asked: "a.cdn.example", Addr: netip.MustParseAddr("198.51.100.7"), Replaced: true},
		{Asked: "a.cdn.example", Addr: netip.MustParseAddr("203.0.113.9")},
	}

	for _, c := range []struct {
		known []resolve.Resolution
		outcome
	}{
		{alias, outcome{"an alias", []string{webCalls(name), webLooksUp()}, "deny edge.example 443", "", "…still passes…deny shop/web a.cdn.example TCP/443"}},
		{leads, outcome{"a name whose target is allowed", []string{webCalls(name, target)}, "deny a.cdn.example 443", "",
			"p; …still passes: it has the address of edge.example…deny shop/web edge.example TCP/443…"}},
		{nil, outcome{"and that only a former pod has looked up", []string{webCalls(name, target)}, "deny a.cdn.example 443", "203.0.113.9",
			"p; …may still pass: it has been an alias of edge.example…deny shop/web edge.example TCP/443…"}},
		{moved, outcome{"a name whose former target is allowed", []string{webCalls(name, target)}, "deny a.cdn.example 443", "198.51.100.7",
			"p; shop/web -TCP/443 a.cdn.example"}},
		{leads, outcome{"a name in an allowed family", []string{webCalls(egressTo("ipBlock: {cidr: 0.0.0.0/0}", 443))}, "deny a.cdn.example 443", "",
			"…allows more than this call…"}},
		{leads, outcome{"a name in the other family", []string{webCalls(egressTo("ipBlock: {cidr: '::/0'}", 443))}, "deny a.cdn.example 443", "", ""}},
		{leads, outcome{"and that cannot be looked up", []string{webCalls(name, target), webLooksUp()}, "deny a.cdn.example 443", "",
			"p; shop/web -TCP/443 a.cdn.example; shop/web -DNS lookups a.cdn.example"}},
		{alias, outcome{"its lookup", []string{webCalls(name), webLooksUp()}, "deny edge.example lookup", "", "…an alias of a.cdn.example…shop/p egress[0]…"}},
		{alias, outcome{"the alias of a denied name", []string{webCalls(world), webLooksUp()}, "deny edge.example 443", "", ""}},
		{srv, outcome{"a listed SRV target", []string{records}, "deny db1.corp.example lookup", "", "…the target of _db._tcp.corp.example…web-lookups lookups…"}},
		{srv, outcome{"an SRV target in the world", []string{webCalls(world), records}, "deny db2.corp.example 443", "", "…rule shop/p egress[0]…"}},
		{srv, outcome{"an SRV target in a range", []string{webCalls(block), records}, "deny db2.corp.example 443", "", "…may still pass…203.0.113.0/24…"}},
		{srv, outcome{"an SRV target without a rule", []string{webCalls(name), records}, "deny db2.corp.example 443", "", ""}},
		{moved, outcome{"a name that moved into a range", []string{webCalls(block)}, "deny a.cdn.example 443", "198.51.100.7", "…still passes: rule shop/p egress[0]…"}},
		{moved, outcome{"a name that moved to a denied address", []string{webCalls(), blocked}, "allow a.cdn.example 443", "198.51.100.7", "…denies its address 203.0.113.9…"}},
	} {
		t.Run(c.name, func(t *testing.T) { c.runWith(t, c.known) })
	}
}

func TestPartOfARange(t *testing.T) {
	world := []string{webCalls(egressTo("network: world", 443))}
	for _, c := range []outcome{
		{"one family opens", []string{webCalls()}, "allow ::/0 443", "", "p; shop/web +TCP/443 ::/0"},
		{"one family closes", world, "deny ::/0 443", "", "deny-web-to-0; shop/web -TCP/443 ::/0"},
		{"without a policy", nil, "deny 0.0.0.0/0 443", "", "deny-web-to-0-0-0-0-0; shop/web -TCP/443 kube-apiserver; shop/web -TCP/443 0.0.0.0/0"},
		{"the other family", []string{webCalls(egressTo("ipBlock: {cidr: '::/0'}, external: true", 443))}, "allow world 443", "",
			"p; shop/web +TCP/443 0.0.0.0/0…"},
		{"the first half of a block", []string{webCalls(egressTo("ipBlock: {cidr: 100.64.0.0/24}", 443))}, "deny 100.64.0.0/25 443", "",
			"deny-web-to-100-64-0-0-25; shop/web -TCP/443 100.64.0.0/25"},
	} {
		t.Run(c.name, c.run)
	}
}

func TestAllowWorldNamesTheRestriction(t *testing.T) {
	r := request(t, "allow shop/web world 443")
	b, err := New(sourceOf(t, cluster(), webCalls(), webLooksUp()), &r)
	if err != nil {
		t.Fatal(err)
	}
	const want = "bulkhead allow shop/web '*' lookup"
	if p, err := b.Finish(); err != nil || len(p.Notes) != 1 || !strings.HasSuffix(p.Notes[0], want) {
		t.Errorf("got %q, %v; want a note that ends with %s", p.Notes, err, want)
	}
}

func TestNodeAtExampleAddress(t *testing.T) {
	ix := identity.NewIndex("n1")
	ix.SetNode(addrs("203.0.113.1"))
	ix.Upsert(identity.Workload{
		ID: "web", Namespace: "shop", Name: "web-1", Source: identity.SourceInventory, Labels: identity.Labels{"app": "web"}, Addrs: addrs("10.0.0.2"),
	})

	got, _ := summary(sourceOf(t, ix.View(), webCalls()), request(t, "allow shop/web a.cdn.example 443"))
	if want := "p; shop/web +TCP/443 a.cdn.example"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestUnresolvedNameBesideDeniedRange(t *testing.T) {
	blocked := native("block", web+", isolate: false, egress: [{action: Deny, to: [{ipBlock: {cidr: 203.0.113.0/25}}], ports: [{port: 443}]}]")
	for port, want := range map[string]bool{"443": true, "80": false} {
		r := request(t, "allow shop/web a.cdn.example "+port)
		b, err := New(sourceOf(t, cluster(), webCalls(), blocked), &r)
		if err != nil {
			t.Fatal(err)
		}
		p, err := b.Finish()
		if err != nil {
			t.Fatal(err)
		}

		noted := strings.Contains(strings.Join(p.Notes, "\n"), "if it leads to 203.0.113.0/25, rule shop/block egress[0]")
		if noted != want || len(p.Obstacles) > 0 {
			t.Errorf("port %s: got the notes %q and the obstacles %q; want the range in a note: %t", port, p.Notes, p.Obstacles, want)
		}
	}
}

func TestAllowedQueryOffersTCP(t *testing.T) {
	const offer = "bulkhead allow shop/web 198.51.100.53 TCP/53"
	for rules, want := range map[string]bool{"": true, egressTo("ipBlock: {cidr: 198.51.100.53/32}", 53): false} {
		r := api.PatchRequest{Calls: []api.Call{{Connection: api.Connection{Client: "shop/web", Server: "198.51.100.53", Protocol: "UDP", Port: 53}}}}
		b, err := New(sourceOf(t, cluster(), webCalls(rules)), &r)
		if err != nil {
			t.Fatal(err)
		}
		p, err := b.Finish()
		if err != nil || len(p.Edits) == 0 || slices.Contains(p.Commands, offer) != want {
			t.Errorf("with the rules %q: got %d edits, the commands %q, %v; want the offer: %t", rules, len(p.Edits), p.Commands, err, want)
		}
	}
}

// After a restart with other resolvers, a rule that the user has removed must not come back.
func TestFormerResolverNeedsNoRule(t *testing.T) {
	service := identity.Service{Namespace: "shop", Name: "web"}
	own := flow.End{Kind: identity.Pod, Service: service}
	edge := func(client, server flow.End) flow.Edge {
		return flow.Edge{Key: flow.Key{Client: client, Server: server, Protocol: identity.UDP, Port: 53}, AtClient: flow.Tally{Allowed: 1}}
	}
	edges := []flow.Edge{edge(own, flow.End{Kind: identity.Resolver}), edge(flow.End{Kind: identity.Node}, own)}
	edges[0].Addrs.Items = []flow.Seen[netip.Addr]{{What: addrs("192.0.2.53")[0]}}

	for resolver, want := range map[string]int{"192.0.2.53": 2, "192.0.2.54": 0} {
		ix := identity.NewIndex("n1")
		ix.Upsert(identity.Workload{
			ID: "web", Namespace: "shop", Name: "web-1", Service: service, Labels: identity.Labels{"app": "web"}, Local: true,
			Addrs: addrs("10.0.0.2"), Resolvers: addrs(resolver),
		})
		s := sourceOf(t, ix.View(), webCalls()).State
		if got := UpstreamsWithoutRule(s.View, edges, s.World().Judge); len(got) != want {
			t.Errorf("with the resolver %s: got %v, want %d queries", resolver, got, want)
		}
	}
}

func TestCallAfterLookup(t *testing.T) {
	now := time.Now()
	edge := func(client, name string, port uint16, age time.Duration) flow.Edge {
		return flow.Edge{Last: now.Add(-age), AtClient: flow.Tally{Allowed: 1}, Key: flow.Key{
			Client:   flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: client}},
			Server:   flow.End{Kind: identity.World, Name: name},
			Protocol: identity.TCP,
			Port:     port,
		}}
	}
	refused := edge("web", "a.example", 22, 0)
	refused.Decision.At = now
	blocked, held := edge("web", "a.example", 23, 0), edge("web", "a.example", 24, 0)
	blocked.AtClient, held.Held = flow.Tally{Denied: 1}, "new"

	for name, tt := range map[string]struct {
		edges []flow.Edge
		port  uint16
		note  string
	}{
		"no call":      {nil, 443, "443 is assumed; for another: bulkhead allow shop/web a.example TCP/PORT"},
		"other calls":  {[]flow.Edge{edge("db", "a.example", 81, 0), edge("web", "b.example", 82, 0), refused, blocked, held}, 443, "443 is assumed"},
		"latest call":  {[]flow.Edge{edge("web", "a.example", 81, time.Hour), edge("web", "a.example", 8443, 0)}, 8443, "TCP/8443 is taken from"},
		"443 was seen": {[]flow.Edge{edge("web", "a.example", 443, time.Hour), edge("web", "a.example", 81, 0)}, 443, "TCP/443 is taken from"},
	} {
		source := sourceOf(t, cluster())
		source.Edges = tt.edges
		b, err := New(source, &api.PatchRequest{})
		if err != nil {
			t.Fatal(err)
		}
		got := b.CallAfterLookup(command.Call{Client: "shop/web", Server: "a.example", Protocol: "TCP", Port: 443})
		if got.Port != tt.port || !strings.Contains(b.Patch.Notes[0], tt.note) {
			t.Errorf("%s: got port %d and %q, want %d and %q", name, got.Port, b.Patch.Notes, tt.port, tt.note)
		}
	}
}
