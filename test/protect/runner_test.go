package protect

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// TestRunnerGuide applies the policy of the guide, runs its commands in their order, and checks the packets.
func TestRunnerGuide(t *testing.T) {
	roottest.Need(t)
	page, err := os.ReadFile("../../docs/guides/runners.md")
	if err != nil {
		t.Fatal(err)
	}
	policy := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindSubmatch(page)
	commands := regexp.MustCompile(`(?m)^bulkhead [^#\n]*`).FindAllString(string(page), -1)
	if policy == nil || len(commands) != 4 {
		t.Fatalf("the guide has the commands %q, want a policy and 4 commands", commands)
	}
	apply, exposure, alerts, allow := commands[0], commands[1], commands[2], commands[3]

	const pods = `{apiVersion: v1, kind: Pod, metadata: {name: runner-1, namespace: ci, labels: {app: runner}}, spec: {containers: [{name: c}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: db-1, namespace: shop, labels: {app: db}}, spec: {containers: [{name: c, ports: [{containerPort: 443}]}]}}`
	git, packages, registry := netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("198.51.100.2"), netip.MustParseAddr("198.51.100.3")
	s := &dnsShop{shop: upShop(t, lab.Options{Manifests: "---\n" + pods, Mode: "learn", AllowDNS: true, Resolvers: []netip.Addr{resolverAddr.Addr()}})}
	s.must(s.AddOutside(t.Context(), resolverAddr.Addr(), git, packages, registry))
	dnstest.Serve(t, "/run/netns/"+s.Outside.NetNS, resolverAddr).Zone.Store(&map[string]netip.Addr{
		"git.example.com": git, "go.packages.example.com": packages, "registry.example.com": registry, "neighbor.example.net": git,
	})
	runner, err := s.Pod("ci/runner-1")
	s.must(err)
	s.db = "/run/netns/" + runner.NetNS // the client of resolves
	calls := func(server, want string) {
		t.Helper()
		got, err := s.Probe(t.Context(), []lab.Probe{{Client: "ci/runner-1", Server: server, Port: lab.Port{Number: 443}}})
		s.must(err)
		if got[0].Verdict != want {
			t.Fatalf("call to %s: got %s %s, want %s", server, got[0].Verdict, got[0].Error, want)
		}
	}

	s.must(os.WriteFile(filepath.Join(s.dir, "runner.yaml"), policy[1], 0o644))
	s.run(0, apply)
	s.run(0, exposure, "git.example.com")
	s.resolves("git.example.com", true)
	s.resolves("go.packages.example.com", true)
	s.resolves("registry.example.com", false)
	calls(packages.String(), "allow")
	calls(registry.String(), "deny")
	calls("shop/db-1", "deny")
	s.run(3, "bulkhead explain ci/runner node TCP/443")
	s.run(3, "bulkhead explain ci/runner 169.254.169.254 TCP/80") // evaluated, not sent

	s.await(alerts, "registry.example.com")
	s.run(0, allow)
	s.resolves("registry.example.com", true)
	calls(registry.String(), "allow")

	// The limit of shared addresses: the neighbor's name is denied, but its address is that of an allowed name.
	s.resolves("neighbor.example.net", false)
	calls(git.String(), "allow")

	// A file that lacks the allowed name takes it away again.
	s.run(0, apply+" --yes")
	s.resolves("registry.example.com", false)
}
