package main

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (h *liveHost) read(name string) string {
	h.t.Helper()
	data, err := os.ReadFile(filepath.Join(h.dir, name))
	if err != nil {
		h.t.Fatal(err)
	}
	return string(data)
}

// hostWithTwoProjects has a job between its runs, and a service that calls an outside host by its name.
func hostWithTwoProjects(t *testing.T) *user {
	u := &user{newLiveHost(t, true), map[string]bool{}}
	for _, name := range []string{"photos/web", "photos/db", "photos/backup", "forum/app", "forum/db"} {
		u.start(name)
	}
	u.call(flow.NewConnection, "photos/web", "photos/db")
	u.call(flow.NewConnection, "photos/backup", "photos/db")
	u.call(flow.NewConnection, "forum/app", "forum/db")

	// A node without a kernel sees no lookups, so the named edge is imported.
	edges := u.node.Observer.Edges()
	e := edges[slices.IndexFunc(edges, func(e flow.Edge) bool { return e.Client.Service.Name == "photos-web" })]
	e.Server, e.Port = flow.End{Kind: identity.World, Name: "api.weather.example"}, 443
	e.AtClient = e.AtServer
	e.Names.Items = []flow.Seen[flow.DNSName]{{What: flow.DNSName(e.Server.Name)}}
	e.Addrs.Items = []flow.Seen[netip.Addr]{{What: netip.MustParseAddr("198.51.100.7")}}
	var export strings.Builder
	if err := flow.Export(&export, flow.ExportHeader{Node: "other", Exported: time.Now()}, []flow.Edge{e}); err != nil {
		t.Fatal(err)
	}
	u.write("edges", export.String())
	u.must("flows import DIR/edges")

	u.stop("photos/backup")
	return u
}

func TestGeneratedTestsCatchEdits(t *testing.T) {
	t.Parallel()
	u := hostWithTwoProjects(t)
	const generate = "policy generate --out DIR/p --with-evidence -n photos"
	const test = "policy test -f DIR/p,DIR/p/tests"
	u.expect(generate, 0, "Egress closed.* photos/db ", "!no test for", "!default/photos")
	u.expect(test, 0, "^evidence: 6 passed, 0 failed")
	if text := u.read("p/tests/evidence.policytest"); strings.Contains(text, "forum") {
		t.Errorf("got tests of another project:\n%s", text)
	}
	u.expect(test+" -n forum", 0, "no test involves the project forum", "6 passed")

	add := func(rule string) string { return "  egress:\n  - " + rule + "\n" }
	for _, c := range []struct{ name, service, old, edited, want string }{
		{"typo in a name", "web", "api.weather", "api.wether", "FAIL  photos/web → api.weather.example TCP/443: allow"},
		{"port of a job", "backup", "port: 80", "port: 81", "FAIL  photos/backup → photos/db TCP/80: allow"},
		{"wider pattern", "web", "dnsName: api.weather.example", `dnsName: "*.weather.example"`, `TCP/443 to \*.weather.example`},
		{"new pattern", "web", "  egress:\n", add(`{to: [{dnsName: "*.track.example"}]}`), `egress of photos/web: .* to \*.track.example`},
		{"new block", "web", "  egress:\n", add(`{to: [{ipBlock: {cidr: 192.0.2.0/28}}], ports: [{port: 22}]}`), "TCP/22 to 192.0.2.0/28"},
		{"new host of a job", "backup", "  egress:\n", add(`{to: [{dnsName: s3.example}]}`), "egress of photos/backup: .* to s3.example"},
		{"new port", "db", "port: 80}", "port: 80}, {protocol: UDP, port: 9}", "ingress of photos/db: UDP/9 from photos/web"},
		{"open direction", "db", "[Ingress, Egress]", "[Ingress]", "egress of photos/db: .* to world"},
	} {
		file := "p/default-photos-" + c.service + ".yaml"
		original := u.read(file)
		if !strings.Contains(original, c.old) {
			t.Fatalf("%s: got no %q to edit in:\n%s", c.name, c.old, original)
		}
		u.write(file, strings.Replace(original, c.old, c.edited, 1))
		u.expect(test, cli.ExitError, c.want, "!FAIL.*default/", "!default/photos-web-1")
		u.write(file, original)
	}

	// A further policy is a gain until the tests are generated again.
	u.write("p/more.yaml", "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: more}, spec: {policyTypes: [Egress], "+
		"podSelector: {matchLabels: {com.docker.compose.project: photos}}, egress: [{to: [{dnsName: time.example}]}]}}")
	u.expect(test, cli.ExitError, "to time.example", "generate the tests again")
	u.must(generate)
	u.expect(test, 0, "0 failed")
}

func TestGeneratedTestsAcceptTheEditsOfCommands(t *testing.T) {
	t.Parallel()
	u := hostWithTwoProjects(t)
	const generate = "policy generate --out DIR/p --with-evidence"
	const test = "policy test -f DIR/p,DIR/p/tests"
	u.must(generate)
	u.must("policy apply -f DIR/p --mode enforce --yes")
	for _, line := range []string{
		"allow photos/web api.pay.example 443", "allow forum/app photos/db 81 --for 1h", "allow photos/web forum/db 82", "deny photos/web forum/db 82",
	} {
		u.expect(line+" --out DIR/p", 0, "^wrote .*evidence.policytest")
		u.expect(test, 0, "0 failed")
	}
	u.expect(generate, 0, "^unchanged .*evidence.policytest", "!(kept|edited by hand).*evidence")

	// A command does not bless an edit by hand, even in the policy that it edits.
	const file = "p/default-photos-web.yaml"
	u.write(file, strings.Replace(u.read(file), "  egress:\n", "  egress:\n  - {to: [{dnsName: track.example}]}\n", 1))
	u.must("allow photos/web api.mail.example 443 --out DIR/p")
	u.expect(test, cli.ExitError, "to track.example", "!api.mail.example")
}

func TestGenerateKeepsTheAnswerOfSimulate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		choice string
		code   int
		want   string
	}{{"outside", cli.ExitError, "wrote the rules for 1 of the denied calls"}, {"nobody", 0, "^wrote .*photos-web.yaml"}} {
		u := hostWithTwoProjects(t)
		u.must("policy generate --out DIR/p -n photos")
		u.must("policy apply -f DIR/p --yes")
		u.write("compose.yaml", `{name: photos, services: {web: {image: web, ports: ["8091:81"]}}}`)
		u.expect("policy simulate -f DIR/compose.yaml --out DIR/p --answer published:photos/web:TCP/81="+c.choice, c.code, c.want)
		u.must("policy apply -f DIR/p --yes")
		u.attempt(netip.MustParseAddr("192.0.2.53"), "photos/web", 81, flow.NewConnection, policy.Allow)

		u.expect("policy generate --out DIR/p -n photos", 0, "!Question", "!conflict")
		text := u.read("p/default-photos-web.yaml")
		if strings.Contains(text, "192.0.2.53") || strings.Count(text, "port: 81") != c.code {
			t.Errorf("%s: want %d rules for port 81, none of them for an address; got:\n%s", c.choice, c.code, text)
		}
	}
}

func TestOutputOfAProject(t *testing.T) {
	t.Parallel()
	u := hostWithTwoProjects(t)
	u.expect("exposure -n photos --details", 0, `^6 pairs of services can connect \(6 without`)
	u.attempt(netip.MustParseAddr("192.0.2.53"), "photos/web", 81, flow.NewConnection, policy.Allow)
	u.expect("policy generate --out DIR/p -n photos", 0, "--answer published:photos/web:TCP/81=", "!default/photos")

	u.must("mode photos/db enforce --yes")
	u.expect("policy history 1", 0, "^mode of photos/db: default → enforce")
	u.write("closed.yaml", "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: closed}, "+
		"spec: {podSelector: {}, policyTypes: [Ingress]}}")
	u.expect("policy apply -f DIR/closed.yaml", cli.ExitRefused, "^breaks +photos/backup → photos/db TCP/80")
}
