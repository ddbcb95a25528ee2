package main

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var (
	// foreignWord matches a stored name, or a term of Kubernetes.
	foreignWord = regexp.MustCompile(`(?i)default/\S+|-n default|\b(pods?|namespaces?|cluster|nodes?)\b`)

	// policyText matches what has stored names on every platform: the names of policies and rules, YAML, and flags.
	policyText = regexp.MustCompile(`(Policy|[Pp]olicy|policies|isolated by|selected by|names of|[Bb]aseline|of policy)[ /]+default/[\w.-]+(, default/[\w.-]+)*` +
		`|-1 +default/\S+( \(change \d+\))?\s*$` + // the rule of a flow
		`|default/\S+ (ingress|egress|lookups|restricts lookups)|wide:default/\S+:Policy|(?m)^ *(metadata|- |spec).*$|--namespace|--close-node|built-in node`)

	printedCommand = regexp.MustCompile(`(?m)(?:run|or|answer|risk|next|Next|repeat|expected): +bulkhead ([^;&\n]+)$`)
)

// user runs commands on a host with projects. It checks the words of every output, and tries every printed command.
type user struct {
	*liveHost
	tried map[string]bool
}

func (u *user) do(line string, patterns ...string) {
	u.t.Helper()
	code, out := u.run(line)
	if isFailure(code) {
		u.t.Errorf("%s: exit code %d, want no failure\n%s", line, code, out)
	}
	for text := range strings.Lines(out) {
		if word := foreignWord.FindString(policyText.ReplaceAllString(text, "")); word != "" {
			u.t.Errorf("%s: got %q, want the words of Compose:\n%s", line, word, text)
		}
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(out) {
			u.t.Errorf("%s: the output does not fit %q\n%s", line, pattern, out)
		}
	}

	for _, m := range printedCommand.FindAllStringSubmatch(out, -1) {
		printed := strings.NewReplacer("TCP/8080=CHOICE", "TCP/8080=outside", "=CHOICE", "=keep", " --yes", "", "'", "").Replace(m[1])
		if name := strings.Fields(printed)[0]; u.tried[printed] || !strings.Contains("allow deny protect mode", name) {
			continue
		}
		u.tried[printed] = true
		if code, out := u.run(printed + " --dry-run"); isFailure(code) || strings.Contains(out, "no such question") {
			u.t.Errorf("%s printed %q: exit code %d, want it to be accepted\n%s", line, printed, code, out)
		}
	}
}

// attempt records a connection with a verdict at its server.
func (u *user) attempt(client netip.Addr, server string, port uint16, event flow.Event, verdict policy.Verdict) {
	u.node.Observer.HandleRecord(server, flow.Record{
		Time: time.Now(), Event: event, Direction: policy.Ingress, Verdict: verdict, Count: 1,
		Client: client, Server: u.addrs[server], Protocol: identity.TCP, Port: port,
	})
}

const handWritten = `
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: database}
spec:
  podSelector: {matchLabels: {com.docker.compose.project: forum, com.docker.compose.service: db}}
  ingress: [{from: [{podSelector: {matchLabels: {com.docker.compose.project: forum}}}]}]
---
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: dns-anywhere}
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress: [{ports: [{port: 53, protocol: UDP}]}, {to: [{podSelector: {}}], ports: [{port: 80}]}]
`

// TestComposeJobUsesItsOwnWords takes two projects from learning to enforcement.
func TestComposeJobUsesItsOwnWords(t *testing.T) {
	t.Parallel()
	u := &user{newLiveHost(t, true), map[string]bool{}}
	for _, name := range []string{"photos/web", "photos/db", "photos/backup", "photos/idle", "forum/app", "forum/db", "forum/mailer"} {
		u.start(name)
	}
	u.node.Index.SetNode([]netip.Addr{netip.MustParseAddr("192.0.2.1")})
	u.call(flow.NewConnection, "photos/web", "photos/db")
	u.call(flow.NewConnection, "photos/backup", "photos/db")
	u.call(flow.NewConnection, "forum/app", "forum/db")
	u.attempt(netip.MustParseAddr("203.0.113.9"), "photos/web", 8080, flow.NewConnection, policy.Allow)
	u.stop("photos/backup")

	look := func() {
		t.Helper()
		for _, line := range []string{
			"status", "mode", "workloads", "graph", "flows", "learn", "review", "alerts", "policy get", "policy history",
			"exposure -A", "exposure photos/db", "exposure forum/db", "exposure photos/backup",
			"explain photos/web photos/db 80", "explain photos/backup photos/db 81", "explain forum/app photos/db 80",
			"explain photos/web forum/db 80", "explain host photos/db 80", "explain photos/web example.com 443",
			"explain photos/web example.com lookup", "protect -A --dry-run --details",
		} {
			u.do(line)
		}
	}
	look()

	const accept = " --accept traffic,start --yes"
	u.do("protect -n photos --dry-run", "flows forget photos/backup$", "^waiting .*photos/db", "--accept traffic$")
	u.do("protect photos/web --accept traffic:default/photos-web --dry-run", "Next: bulkhead protect photos/web --accept traffic:photos/web")
	u.do("protect -n photos --details" + accept)
	u.attempt(u.addrs["photos/web"], "photos/db", 81, flow.NewConnection, policy.Alert)
	u.do("protect -n photos"+accept, "photos/web → photos/db TCP/81 needs a decision", "bulkhead allow photos/web photos/db TCP/81$")
	look()

	if code, out := u.run("allow outside photos/db 81"); !isFailure(code) || !strings.Contains(out, "write: world") {
		t.Errorf("allow outside: exit code %d, want a failure that names the argument world\n%s", code, out)
	}
	u.do("allow photos/web photos/db 81")
	u.do("protect -n photos"+accept, "closing the project")
	u.do("protect -n photos --close" + accept)
	u.attempt(u.addrs["forum/app"], "photos/db", 82, flow.Denied, policy.Deny)
	u.do("protect -n photos --dry-run", "bulkhead allow forum/app photos/db TCP/82$")
	u.do("protect -n photos --lookups --dry-run")
	u.do("protect -n photos --prune --dry-run")
	u.do("protect photos/next --trial 1h --dry-run", "photos/next does not exist yet")
	u.do("mode photos/worker alert", "^photos/worker: alert")
	u.do("allow photos/worker photos/db 80", "future containers of photos/worker")
	u.do("mode photos/wrker default --yes", "^photos/wrker: has no mode of its own")
	u.do("deny photos/web photos/db 81 --yes")
	u.do("undo --yes")
	look()

	u.write("hand.yaml", handWritten)
	u.do("policy apply -f DIR/hand.yaml --dry-run", "future containers of forum")
	u.do("policy apply -f DIR/hand.yaml --yes")
	u.do("mode -n forum enforce --dry-run", "would set +forum/db: learn → enforce")
	u.do("mode -n forum enforce --yes")
	u.do("protect -n forum"+accept, "--answer wide:forum/db=CHOICE")
	u.do("protect -n forum --answer wide:forum/db=narrow" + accept)
	look()
	u.do("policy delete photos/db --dry-run")
	u.do("policy rollback --dry-run")
}

func TestUndoFindsTheChangeOfAProject(t *testing.T) {
	h := hostInAllStates(t, true)
	h.must("allow shop/running shop/hub 81")
	h.must("mode shop/next alert")
	h.isolate("blog/hub", "")
	h.must("mode blog/hub alert")
	h.must("mode blog/hub enforce --yes")

	h.expect("policy history -n shop", 0, "allow shop/running shop/hub 81")
	ofBlog := regexp.MustCompile(`(?m)^\d+ `).FindAllString(h.must("policy history -n blog"), -1)
	if len(ofBlog) != 3 {
		t.Errorf("got the generations %q of blog, want three", ofBlog)
	}
	for _, number := range ofBlog {
		h.expect("policy history -n shop", 0, "!^"+number)
	}
	h.expect("policy history -n blgo", 0, "warning: project blgo: not known; did you mean blog", `!^\d+ `)

	h.expect("undo -n shop --yes", 0, "shop/next: alert → learn")
	h.expect("undo -n shop --yes", 0, "allow shop/running shop/hub 81")
	h.expect("mode blog/hub", 0, "enforce")
	for range 3 {
		h.expect("undo -n blog --yes", 0, "blog", "!shop/hub:")
	}
	h.expect("undo -n blog --yes", cli.ExitError, "no change of blog left")
	h.expect("undo -n blgo --yes", cli.ExitError, "project blgo: not known; did you mean blog")

	// A change of both projects is not skipped.
	h.must("mode --all alert")
	h.expect("undo -n shop --yes", cli.ExitRefused, "outside of shop")
}

func TestQualifiedNameOutranksAProject(t *testing.T) {
	h := hostInAllStates(t, true)
	h.isolate("blog/hub", "")
	for _, line := range []string{
		"policy get blog/hub", "mode blog/hub alert", "workloads --service blog/hub", "policy generate --service blog/hub",
		"policy delete blog/hub --dry-run",
	} {
		h.expect(line+" -n shop", 0, "warning: service blog/hub is not in the project shop", "!shop/hub")
	}
	h.expect("workloads --service blog/hub -n shop -o json", 0, `"default/blog-hub"`)
	h.expect("exposure blog/hub -n shop", 0, "^blog/hub can be called")
	h.expect("explain -n shop running blog/hub 80", 0, "^shop/running → blog/hub")
	h.expect("allow -n shop running blog/hub 80 --dry-run", 0)

	for _, line := range []string{"policy get", "alerts", "workloads", "graph", "flows", "learn", "review", "mode"} {
		h.expect(line+" -n shpo", 0, "warning: project shpo: not known; did you mean shop", "!/hub")
	}
	for _, line := range []string{"exposure", "protect"} {
		h.expect(line+" -n shpo", cli.ExitError, "project shpo: not known; did you mean shop")
	}
	h.expect("mode -n wiki web alert", 0, "no such service is known yet")
}

func TestOneListServesSeveralProjects(t *testing.T) {
	h := hostInAllStates(t, true)
	const answers = " --answer published:shop/hub:TCP/80=outside,hosts:blog/backup:TCP/443=observed"
	const risks = " --accept traffic,start,job:blog/backup,breaks:shop/hub"
	h.start("blog/app")
	h.call(flow.NewConnection, "blog/app", "blog/hub")

	h.expect("policy generate -n blog"+answers, 0, "warning: the answer to published:shop/hub:TCP/80 has no effect", "name: blog-hub")
	h.expect("protect -n blog --yes"+answers+risks, cli.ExitNotYet, "Done")
	h.expect("protect -n blog --yes"+answers+risks, 0, "2 of 2 services are enforced",
		"warning: the answer to published:shop/hub:TCP/80 has no effect", "warning: the answer to hosts:.*backup:TCP/443 has no effect",
		"warning: --accept job:blog/backup has no effect", "warning: --accept breaks:shop/hub has no effect")
	h.expect("protect blog/hub shop/gone", 0, "warning: service shop/gone: gone")
}

func TestPolicyOfAServiceIsNotItsListOfLookups(t *testing.T) {
	h := newLiveHost(t, true)
	h.start("forum/db")
	const selector = "podSelector: {matchLabels: {com.docker.compose.project: forum, com.docker.compose.service: db}}"
	const header = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: "
	h.write("list.yaml", header+"forum-db-lookups}, spec: {"+selector+", isolate: false, lookups: {names: [example.com]}}}")
	h.must("policy apply -f DIR/list.yaml --yes")
	h.expect("policy get -n forum db", 0, "forum-db-lookups")

	h.write("own.yaml", header+"database}, spec: {"+selector+", policyTypes: [Ingress]}}")
	h.must("policy apply -f DIR/own.yaml --yes")
	h.expect("policy get -n forum db", 0, "database", "!lookups")
	h.expect("policy get forum/dbb", cli.ExitError, "did you mean forum/db")

	h.expect("policy get forum/db-lookups", 0, "example.com")
	h.expect("policy delete -n forum db-lookups --yes", 0, "forum-db-lookups")
	h.expect("policy get forum/db-lookups", cli.ExitError, "not active")
}

// Text output escapes the strings of a response, which must not reach the policies that are written to files.
func TestUndoWritesFilesWithTextOutput(t *testing.T) {
	h := newLiveHost(t, true)
	h.start("shop/web")
	h.start("shop/db")
	h.isolate("shop/db", "")
	h.must("allow shop/web shop/db 80")
	if err := os.Mkdir(filepath.Join(h.dir, "files"), 0o755); err != nil {
		t.Fatal(err)
	}
	h.write("files/db.yaml", h.must("policy get shop/db"))

	h.expect("undo --out DIR/files", 0, "policy delete .*shop-web-allowed")
	h.expect("policy apply -f DIR/files --dry-run", 0, "^Would no longer allow: calls to shop/db from shop/web on TCP/80")
}
