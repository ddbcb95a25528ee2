package protect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/changecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var (
	resolverAddr = netip.MustParseAddrPort("192.0.2.53:53")
	vendorAddr   = netip.MustParseAddr("198.51.100.7")
)

// dnsShop is a lab in which web calls db, and a resolver outside knows a few names.
type dnsShop struct {
	*shop
	resolver *dnstest.Resolver
	db       string // the path of its network namespace
}

// newDNSShop starts the pods web-1 and db-1, and further replicas such as "db-2".
func newDNSShop(t *testing.T, mode string, replicas ...string) *dnsShop {
	roottest.Need(t)
	o := lab.Options{Mode: mode, AllowDNS: true, Resolvers: []netip.Addr{resolverAddr.Addr()}}
	for _, name := range append([]string{"web-1", "db-1"}, replicas...) {
		app, _, _ := strings.Cut(name, "-")
		o.Manifests += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: shop, "+
			"labels: {app: %s}}, spec: {containers: [{name: c, ports: [{containerPort: 80}]}]}}\n", name, app)
	}
	s := &dnsShop{shop: upShop(t, o)}
	s.must(s.AddOutside(t.Context(), resolverAddr.Addr(), vendorAddr))
	s.resolver = dnstest.Serve(t, "/run/netns/"+s.Outside.NetNS, resolverAddr)
	s.resolver.Zone.Store(&map[string]netip.Addr{
		"api.vendor.example": vendorAddr, "new.partner.example": vendorAddr, "_ldap._tcp.corp.example": vendorAddr,
		"unrelated.example": vendorAddr, "ledger.corp.example": vendorAddr, "web.shop.svc.cluster.local": vendorAddr,
	})
	db, err := s.Pod("shop/db-1")
	s.must(err)
	s.db = "/run/netns/" + db.NetNS
	return s
}

func (s *dnsShop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// resolves checks whether db can look up an existing name.
func (s *dnsShop) resolves(name string, want bool) {
	s.t.Helper()
	for _, network := range []string{"udp", "tcp"} {
		got, err := dnstest.Ask(dnstest.Dial(s.t, s.db, network, resolverAddr), dnstest.Query(name, false))
		if got != want || err != nil {
			s.t.Fatalf("%s over %s: got answered %t, error %v; want %t", name, network, got, err, want)
		}
	}
}

// restrict applies a policy for db that allows api.vendor.example, and the lookups of more names.
func (s *dnsShop) restrict(names ...string) {
	s.t.Helper()
	text := `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: db, namespace: shop}, spec: {
  podSelector: {matchLabels: {app: db}}, policyTypes: [Egress], egress: [{to: [{dnsName: api.vendor.example}]}],
  lookups: {names: [` + strings.Join(names, ", ") + `]}}}`
	s.must(os.WriteFile(filepath.Join(s.dir, "db.yaml"), []byte("---\n"+text), 0o644))
	s.run(0, "bulkhead policy apply -f db.yaml --yes --wait")
}

// getent returns a script that resolves a name in db with the C library and a search list.
func (s *dnsShop) getent(name, options string) string {
	conf := fmt.Sprintf("nameserver %s\nsearch shop.svc.cluster.local lan.example corp.example\noptions ndots:5 %s\n",
		resolverAddr.Addr(), options)
	s.must(os.WriteFile(filepath.Join(s.dir, "resolv.conf"), []byte(conf), 0o644))
	return fmt.Sprintf("nsenter --net=%s unshare -m sh -c 'mount --bind resolv.conf /etc/resolv.conf && getent -s dns ahosts %s'",
		s.db, name)
}

func TestRestrictedLookups(t *testing.T) {
	s := newDNSShop(t, "enforce")
	s.restrict("_ldap._tcp.corp.example", "ledger.corp.example")
	s.resolves("_ldap._tcp.corp.example", true)
	s.run(0, s.getent("web", ""), vendorAddr.String())
	for _, options := range []string{"", "edns0", "use-vc"} {
		s.run(0, s.getent("api.vendor.example", options), vendorAddr.String())
	}
	s.run(2, s.getent("db", "")) // a service without an address yet
	s.run(2, s.getent("unrelated.example", ""))
	s.await("bulkhead alerts -o json", "looks up unrelated.example,")
	if out := s.run(0, "bulkhead alerts -o json"); strings.Count(out, `"kind"`) != 1 {
		t.Errorf("got alerts %s, want only the one for unrelated.example", out)
	}
	s.run(0, s.getent("ledger", "use-vc"), vendorAddr.String()) // after a denied search domain
	s.run(2, s.getent("wiki", ""))
	s.await("bulkhead alerts -o json", "allow shop/db wiki.corp.example")
	s.run(3, "bulkhead explain shop/db unrelated.example lookup", "shop/db restricts lookups")
	s.run(0, "bulkhead explain shop/db api.vendor.example lookup", "shop/db egress[0]")

	for _, step := range [][2]string{
		{"bulkhead mode shop/db alert --yes", "bulkhead mode shop/db enforce --yes"},
		{"bulkhead mode --all learn --yes", "bulkhead mode --lift --yes"},
	} {
		s.run(0, step[0])
		s.resolves("unrelated.example", true)
		s.run(0, step[1])
		s.resolves("unrelated.example", false)
	}

	var tooMany []string
	for i := range policy.MaxLookupNames {
		tooMany = append(tooMany, fmt.Sprintf("host%d.example", i))
	}
	s.restrict(tooMany...)
	s.resolves("unrelated.example", true)
	s.await("bulkhead status", "lookups of shop/db-1 are not restricted")
	s.restrict(tooMany[1:]...)
	s.resolves("unrelated.example", false)

	s.run(0, "bulkhead protect shop/db --trial 1h --yes")
	s.resolves("unrelated.example", true)
}

func TestLookupsNeedNoDaemon(t *testing.T) {
	s := newDNSShop(t, "enforce")
	s.restrict() // with a dnsName rule, so responses wait for the daemon

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer cancel()
	for _, network := range []string{"udp", "udp", "udp", "tcp"} {
		c := dnstest.Dial(t, s.db, network, resolverAddr)
		traffic.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if ok, err := dnstest.Ask(c, dnstest.Query("api.vendor.example", false)); !ok {
					t.Errorf("lookup %d over %s got no answer: %v", n, network, err)
					return
				}
				time.Sleep(time.Millisecond)
			}
		})
	}

	node := s.Nodes[0].Name
	killWhileQueued := func(node string) error {
		s.must(s.FreezeDaemon(node))
		s.await("nsenter --net="+s.db+` awk '$3 > 1 { print "queued" }' /proc/net/netfilter/nfnetlink_queue`, "queued")
		return s.KillDaemon(node)
	}
	upgrade := func(node string) error { // it replaces both processes
		return errors.Join(s.Holding(ctx, node, false), s.StopDaemon(node), s.Holding(ctx, node, true))
	}
	for _, end := range []func(string) error{killWhileQueued, s.StopDaemon, upgrade, s.KillDaemon} {
		s.run(0, "bulkhead policy apply -f db.yaml --yes --wait")
		s.must(end(node))
		s.resolves("api.vendor.example", true)
		s.resolves("unrelated.example", false)
		s.must(s.StartDaemon(t.Context(), node))
		s.resolves("unrelated.example", false)
	}
	s.resolves("new.partner.example", false)
	s.await("bulkhead alerts -o json", "looks up new.partner.example,")
	if out := s.run(0, "bulkhead alerts -o json"); strings.Contains(out, "tamper") {
		t.Errorf("got a tamper alert, want none:\n%s", out)
	}
}

func TestProtectRestrictsLookups(t *testing.T) {
	s := newDNSShop(t, "learn")
	s.expect("web db 80 allow")
	s.resolves("_ldap._tcp.corp.example", true)
	s.resolves("absent.example", false)
	s.await("bulkhead graph", "→ shop/db TCP/80")
	s.run(4, protectShop+" --lookups --yes", "it is not enforced yet; first run protect without --lookups")
	s.run(4, protectShop+" --yes")
	out := s.run(0, protectShop+" --yes --details", "Still open: DNS", "DNS stays open for shop/db, shop/web")
	step := s.printed(out, "names of lookups; to restrict that:") + " --yes"
	s.run(0, "bulkhead exposure -n shop", "DNS lookups")

	// The names outlast the daemon. The first run only reports other names.
	s.must(s.StopDaemon(s.Nodes[0].Name))
	s.must(s.StartDaemon(t.Context(), s.Nodes[0].Name))
	s.run(4, step+" --out files", "wrote")
	s.run(0, "cat files/*db-lookups*", "mode: shadow", "_ldap._tcp.corp.example")
	s.run(4, step, "shop/db may also look up _ldap._tcp.corp.example\n")
	s.resolves("api.vendor.example", true)
	s.await("bulkhead alerts -o json", "looks up api.vendor.example,")
	out = s.run(4, step, "it also looked up api.vendor.example")
	step = s.printed(out, "to allow it:") + " --yes"
	s.run(4, step+" --out files", "wrote")
	s.run(1, "grep 'mode: shadow' files/*db-lookups*")
	out = s.run(0, step)
	s.run(0, step, "No policy needs a change")
	s.run(0, protectShop)
	if text := s.run(0, "bulkhead exposure -n shop"); strings.Contains(text, "DNS lookups") {
		t.Error("exposure calls the lookups open, want them restricted")
	}
	s.resolves("_ldap._tcp.corp.example", true)
	s.resolves("api.vendor.example", true)

	// The advice for a new name allows its lookup, and then the port that the call really has.
	partner := netip.MustParseAddrPort("198.51.100.8:8443")
	s.must(s.AddOutside(t.Context(), partner.Addr()))
	dnstest.Serve(t, "/run/netns/"+s.Outside.NetNS, partner)
	zone := maps.Clone(*s.resolver.Zone.Load())
	zone["new.partner.example"] = partner.Addr()
	s.resolver.Zone.Store(&zone)
	s.resolves("absent.example", false)
	s.resolves("new.partner.example", false)
	s.await("bulkhead alerts -o json", "looks up new.partner.example,")
	alerts := s.run(0, "bulkhead alerts -o json")
	if strings.Contains(alerts, "absent.example") {
		t.Error("got an alert for a name that never existed, want none")
	}
	s.run(0, protectShop, "blocked  shop/db → new.partner.example lookup", "allow shop/db new.partner.example lookup")
	s.run(0, "bulkhead review", "denied  shop/db → new.partner.example lookup")
	s.run(0, "bulkhead status --details", " lookup")
	id := regexp.MustCompile(`"id": ?"(\w+)"`).FindStringSubmatch(alerts)[1]
	s.run(0, "bulkhead allow "+id+" new.partner.example --dry-run", "443 is assumed", "TCP/443")
	listed := s.run(0, regexp.MustCompile(`bulkhead allow \S+ new.partner.example lookup`).FindString(alerts))
	s.resolves("new.partner.example", true)
	s.run(3, "bulkhead explain shop/db new.partner.example 443")
	s.run(1, fmt.Sprintf("nsenter --net=%s timeout 2 bash -c '</dev/tcp/%s/8443' || exit 1", s.db, partner.Addr()))
	s.await("bulkhead alerts -o json", " new.partner.example:TCP/8443")
	s.run(0, regexp.MustCompile(`bulkhead allow \w+ new.partner.example:TCP/8443`).FindString(s.run(0, "bulkhead alerts -o json")))
	dnstest.Dial(t, s.db, "tcp", partner)
	s.run(3, "bulkhead explain shop/db new.partner.example 443")

	s.run(0, "bulkhead allow shop/db unrelated.example lookup", "DNS lookups of unrelated.example by shop/db")
	s.resolves("unrelated.example", true)
	s.run(0, "bulkhead deny shop/db unrelated.example lookup")
	s.resolves("unrelated.example", false)
	s.await("bulkhead alerts -o json", "looks up unrelated.example,")
	if text := s.run(0, "bulkhead review"); strings.Contains(text, " lookup\n") {
		t.Errorf("got %s, want no lookup: one name is allowed, and the other refused", text)
	}
	if names := strings.Fields(s.run(0, "bulkhead policy get -o name")); len(names) != 2 {
		t.Errorf("got the policies %q, want one for each service", names)
	}
	s.run(0, "bulkhead policy get shop/db-lookups -o json", `"shop/db"`)
	s.run(0, "bulkhead exposure shop/db", "can look up _ldap._tcp.corp.example")
	s.run(3, "bulkhead deny shop/db new.partner.example lookup", "allowed by shop/db egress")

	// The step that wrote the list cannot be undone while the list has a later name.
	s.run(3, s.printed(out, "To revert this change:"), "conflicts with the later change")
	s.run(0, s.printed(listed, "To revert this change:"))
	s.run(0, s.printed(out, "To revert this change:"))
	s.resolves("unrelated.example", true)
}

// No call follows the lookup of an SRV record, so no broken call would warn of its end.
func TestLookupInUseHoldsChangesBack(t *testing.T) {
	const record = "_ldap._tcp.corp.example"
	s := newDNSShop(t, "learn")
	s.expect("web db 80 allow")
	s.await("bulkhead graph", "→ shop/db TCP/80")
	s.run(4, protectShop+" --yes")

	const list = `---
{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: lookups, namespace: shop},
  spec: {podSelector: {}, isolate: false, lookups: {}}}`
	s.must(os.WriteFile(filepath.Join(s.dir, "list.yaml"), []byte(list), 0o644))
	s.run(0, "bulkhead policy apply -f list.yaml --wait")
	s.resolves(record, true)
	s.resolves("unrelated.example", true)
	s.await("bulkhead review", record)
	s.await("bulkhead review", "unrelated.example")

	const consequence, remedy = "stop shop/db from looking up " + record, "bulkhead allow shop/db " + record + " lookup"
	const refusal = "bulkhead deny shop/db unrelated.example lookup"
	s.run(4, protectShop+" --yes", consequence, remedy, refusal)
	s.run(0, refusal) // while db has no list of its own

	var screen strings.Builder
	terminal := cli.NewEnv(strings.NewReader("n\n"), &screen, &screen)
	terminal.Interactive, terminal.Output = true, "table"
	mode := changecmd.Mode(terminal)
	mode.SetArgs([]string{"shop/db", "enforce"})
	mode.SilenceErrors, mode.SilenceUsage = true, true
	if err := mode.ExecuteContext(t.Context()); err == nil || !strings.Contains(screen.String(), consequence) {
		t.Fatalf("got %v and %q, want a question about the lookup", err, &screen)
	}
	s.resolves(record, true)

	s.run(0, remedy)
	s.run(0, protectShop+" --yes")
	s.resolves(record, true)
	s.resolves("unrelated.example", false)

	// A script gets a warning, and keeps its exit code.
	s.must(os.WriteFile(filepath.Join(s.dir, "list.yaml"), []byte(strings.Replace(list, "name: lookups", "name: db-lookups", 1)), 0o644))
	s.run(0, "bulkhead policy apply -f list.yaml --wait", "would get NXDOMAIN")
	s.resolves(record, false)
}

func TestPruningKeepsLookupInUse(t *testing.T) {
	s := newDNSShop(t, "enforce")
	s.restrict()
	s.resolves("api.vendor.example", true)

	const prune, remedy = protectShop + " --prune --idle 1s --yes", "bulkhead allow shop/db api.vendor.example lookup --future"
	s.await(prune+" --dry-run; true", remedy)
	s.run(4, prune, remedy)
	s.run(0, prune+" --accept breaks --dry-run; true", "stops: shop/db → api.vendor.example lookup")
	s.run(0, remedy)
	s.run(0, remedy, "no policy needs a change")
	s.await(prune+" --dry-run; true", "removes: shop/db → api.vendor.example") // the edit has restarted the policy's idle time
	s.run(0, prune)
	s.run(1, "bulkhead policy get shop/db -o yaml | grep dnsName")
	s.resolves("api.vendor.example", true)
}
