//go:build rollback

package daemon

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// lookupsOf returns a policy that lets an app look up and call APP.example.com, and look up more names.
func lookupsOf(app string, more ...string) api.File {
	return api.File{Name: app + ".yaml", Data: fmt.Sprintf(`---
{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: shop}, spec: {
  podSelector: {matchLabels: {app: %[1]s}}, policyTypes: [Egress], egress: [{to: [{dnsName: %[1]s.example.com}]}],
  lookups: {names: [%s]}}}`, app, strings.Join(more, ", "))}
}

// TestRollbackToReleaseWithLookups alternates between this code and the release while two workloads look up names. Each
// version must replace the other's filters without a wrong verdict, and delete those of the workloads that end.
func TestRollbackToReleaseWithLookups(t *testing.T) {
	for name, c := range map[string]struct {
		holder  bool
		without string
	}{
		"no holder":            {},
		"holder":               {holder: true},
		"tables without owner": {holder: true, without: "persist"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(nft.SimulationVariable, c.without)
			n := newNode(t)
			var config []string
			if c.holder {
				config = append(config, "holder: "+n.holder())
			}
			testRollbackWithLookups(t, n, config)
		})
	}
}

func testRollbackWithLookups(t *testing.T, n *node, config []string) {
	released := filepath.Join(os.Getenv("BULKHEAD_OLD_BIN"), "bulkheadd")
	world := newOutside(n, map[string]string{"web.example.com": "203.0.113.10", "cart.example.com": "203.0.113.11"})
	world.serve(8080)
	d := n.start(config...)
	d.apply("enforce", lookupsOf("web", "both.example"), lookupsOf("cart", "both.example"))
	web, cart := world.client(d, "web-1"), world.client(d, "cart-1")

	resolver := netip.MustParseAddrPort(testResolver + ":53")
	resolves := func(p *pod, name string, want bool) {
		t.Helper()
		if got, err := dnstest.Ask(dnstest.Dial(t, p.path(), "udp", resolver), dnstest.Query(name, false)); got != want || err != nil {
			t.Fatalf("%s with the program %q: got answered %t, error %v; want %t", name, n.program, got, err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	stopTraffic := func() { cancel(); traffic.Wait() }
	defer stopTraffic()
	for _, p := range []*pod{web, cart} {
		c := dnstest.Dial(t, p.path(), "udp", resolver)
		verdicts := map[string]bool{"both.example": true, "neither.example": false, "web.example.com": p == web, "cart.example.com": p == cart}
		traffic.Go(func() {
			if err := dnstest.AskUntil(ctx, c, verdicts); err != nil {
				t.Error(err)
			}
		})
	}

	nodeRules := func() string {
		out, err := exec.Command("ip", "netns", "exec", n.name, "nft", "list", "chains").CombinedOutput()
		n.must(err)
		return string(out)
	}
	for i, program := range []string{released, "", released, ""} {
		endsMeanwhile, endsLater := world.client(d, fmt.Sprint("web-", 10+i)), world.client(d, fmt.Sprint("web-", 20+i))
		d.stop()
		n.in(n.name, "ip", "link", "delete", endsMeanwhile.host)
		n.must(exec.Command("ip", "netns", "delete", endsMeanwhile.nsName).Run())
		n.program = program
		d = n.start(config...)
		resolves(endsLater, "cart.example.com", false)
		d.cni(endsLater.request("DEL"))

		wait.For(t, "the removal of the other version's filters", func() error {
			// Only v0.6.0 has a filter beside each guard instead of a shared one.
			rules, leftover := nodeRules(), ruleset.QuerySuffix
			if program == released && strings.Contains(rules, ruleset.QuerySuffix) {
				leftover = ruleset.SharedQueryPrefix
			}
			for _, text := range []string{leftover, endsMeanwhile.host, endsLater.host} {
				if strings.Contains(rules, text) {
					return fmt.Errorf("got %s on the node", text)
				}
			}
			return nil
		})

		// The running version alone decides, and it reads the answers.
		added, address := fmt.Sprintf("added%d.example", i), netip.AddrFrom4([4]byte{203, 0, 113, byte(20 + i)})
		resolves(web, added, false)
		d.apply("", lookupsOf("web", "both.example", added))
		resolves(web, added, true)
		resolves(cart, added, false)
		world.says("web.example.com", address.String())
		resolves(web, "web.example.com", true)
		n.must(web.reaches(address, 8080))
		if alerts := d.alertsOf(alert.Tamper); len(alerts) > 0 {
			t.Errorf("with the program %q: got %v, want no alert about tampering", program, alerts)
		}
	}

	stopTraffic()
	d.stop()
	n.program = released
	n.must(n.spawn(filepath.Join(n.dir, "bulkheadd.yaml"), "release").ended())
	if rules := nodeRules(); strings.Contains(rules, "bulkhead") {
		t.Errorf("after the release's removal: got %s, want no rules", rules)
	}
	resolves(web, "neither.example", true)
}
