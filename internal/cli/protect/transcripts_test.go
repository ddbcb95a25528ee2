package protect_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// transcript is the session of a user. To update the files in testdata, run the tests with UPDATE=1, and read the difference
// as a newcomer would.
type transcript struct {
	*scene
	text          strings.Builder
	runs, prompts int // of protect
}

// varying matches the parts of an output that depend on the clock or the process.
var varying = regexp.MustCompile(`\d+[smh] ago|\d+ minutes?|watched \w+|by .* \(pid \d+\)|\d{4}-\d\d-\d\d \d\d:\d\d(:\d\d)?|[A-Z][a-z]{2} [ \d]\d \d\d:\d\d(:\d\d)?`)

func record(t *testing.T, s *scene, name string) *transcript {
	golden, err := filepath.Abs(filepath.Join("testdata", name+".golden"))
	s.check(err)
	t.Chdir(t.TempDir())

	x := &transcript{scene: s}
	t.Cleanup(func() {
		got := varying.ReplaceAllString(x.text.String(), "…")
		if os.Getenv("UPDATE") != "" {
			s.check(os.WriteFile(golden, []byte(got), 0o644))
		}
		want, err := os.ReadFile(golden)
		s.check(err)
		if diff := cmp.Diff(string(want), got); diff != "" {
			t.Errorf("the transcript differs from %s (-want +got); to update it, set UPDATE=1:\n%s", golden, diff)
		}
	})
	return x
}

// enter runs a command line without quotes, and returns its output. It runs protect on a terminal, where the user types
// some replies and then agrees to everything.
func (x *transcript) enter(line string, replies ...string) string {
	args := strings.Fields(line)[1:]
	var screen bytes.Buffer
	user := &typist{screen: &screen, replies: replies}
	if err := x.executeWith(user, args[0] == "protect", &screen, args); err != nil && err.Error() != "" {
		fmt.Fprintf(&screen, "bulkhead: %v\n", err)
	}
	if len(user.replies) > 0 {
		x.t.Errorf("%s: got no prompt for %q in:\n%s", line, user.replies, &screen)
	}
	if args[0] == "protect" {
		x.runs++
		x.prompts += user.prompts
	}
	fmt.Fprintf(&x.text, "$ %s\n%s\n", line, &screen)
	return screen.String()
}

// typist types one reply at each prompt, which the terminal echoes.
type typist struct {
	screen  io.Writer
	replies []string
	prompts int
}

func (u *typist) Read(p []byte) (int, error) {
	const maxPrompts = 20
	if u.prompts++; u.prompts > maxPrompts {
		return 0, io.EOF
	}
	reply := "y"
	if len(u.replies) > 0 {
		reply, u.replies = u.replies[0], u.replies[1:]
	}
	fmt.Fprintln(u.screen, reply)
	return copy(p, reply+"\n"), nil
}

// limit requires that protect has ended the work within some runs and prompts.
func (x *transcript) limit(runs, prompts int) {
	x.t.Helper()
	if x.runs > runs || x.prompts > prompts || !strings.Contains(x.text.String(), "Still open: ") {
		x.t.Errorf("want the end after at most %d runs and %d prompts:\n%s", runs, prompts, &x.text)
	}
}

// next returns the command that continues.
func (x *transcript) next(out string) string {
	x.t.Helper()
	return x.printed(out, "(?:Next|repeat):")
}

// printed returns the command after the last occurrence of a label.
func (x *transcript) printed(out, label string) string {
	x.t.Helper()
	all := regexp.MustCompile(label+` (bulkhead .*)`).FindAllStringSubmatch(out, -1)
	if all == nil {
		x.t.Fatalf("got no %q in:\n%s", label, &x.text)
	}
	return all[len(all)-1][1]
}

// Lookups stands in for the kernel's record of DNS queries.
func (b backend) Lookups(ctx context.Context) (api.Lookups, error) {
	out, err := b.Service.Lookups(ctx)
	for i := range out.Services {
		if row := &out.Services[i]; b.scene.lookedUp != nil {
			row.StartSeen, row.Problem, row.Restricted = true, "", len(row.Policies) > 0
			row.Names = b.scene.lookedUp[row.Service]
		}
	}
	return out, err
}

var sevenServices = []call{
	{"198.51.100.66", "shop/web", 8443},
	{"shop/web", "shop/auth", 8080},
	{"shop/web", "shop/cart", 8080},
	{"shop/web", "shop/catalog", 8080},
	{"shop/web", "shop/orders", 8080},
	{"shop/cart", "shop/cache", 6379},
	{"shop/auth", "shop/db", 5432},
	{"shop/catalog", "shop/db", 5432},
	{"shop/orders", "shop/db", 5432},
	{"shop/orders", "shop/cart", 8080},
}

var fourPolicies = networkPolicy("same-namespace", "podSelector: {}, ingress: [{from: [{podSelector: {}}]}]") +
	networkPolicy("any-egress", "podSelector: {}, policyTypes: [Egress], egress: [{}]") +
	networkPolicy("web", "podSelector: {matchLabels: {app: web}}, ingress: [{ports: [{port: 8443}]}]") +
	networkPolicy("db", "podSelector: {matchLabels: {app: db}}, ingress: [{ports: [{port: 5432}]}]")

// work makes some calls, all of which must pass.
func (s *scene) work(calls []call) {
	s.t.Helper()
	for _, c := range calls {
		if !s.dial(c) {
			s.t.Fatalf("%s was denied", c)
		}
	}
}

// learn makes some calls often enough that learning is complete.
func (s *scene) learn(calls []call) {
	s.t.Helper()
	for range 150 {
		s.work(calls)
	}
}

// TestTranscriptOfSevenServices narrows four wide policies.
func TestTranscriptOfSevenServices(t *testing.T) {
	s := newScene(t, "shop/auth", "shop/cache", "shop/cart", "shop/catalog", "shop/db", "shop/orders", "shop/web")
	s.apply("enforce", fourPolicies)
	s.learn(sevenServices)
	x := record(t, s, "seven-services")

	out := x.enter("bulkhead protect -n shop", "narrow", "outside")
	s.work(sevenServices)
	x.enter(x.next(out))

	x.limit(2, 4)
	s.work(sevenServices)
	s.expect(false, call{"shop/web", "shop/db", 5432}, call{"shop/cart", "203.0.113.7", 443}, call{"203.0.113.7", "shop/db", 5432})
}

// TestTranscriptOfTwoNamespaces is a first day with little traffic, pods that are older than Bulkhead, and wide policies.
func TestTranscriptOfTwoNamespaces(t *testing.T) {
	s := newScene(t)
	services := []string{"shop/auth", "shop/cache", "shop/cart", "shop/catalog", "shop/db", "shop/orders", "shop/web", "ops/metrics"}
	for _, service := range services {
		s.start(service, func(w *identity.Workload) { w.Adopted, w.ID = true, "old-"+w.ID })
	}
	s.apply("alert", networkPolicy("db", "podSelector: {matchLabels: {app: db}}, ingress: [{from: [{namespaceSelector: {}}]}]")+
		networkPolicy("cache", "podSelector: {matchLabels: {app: cache}}, ingress: [{from: [{podSelector: {matchLabels: {app: cart}}}], ports: [{port: 6379}]}]"))
	calls := append(slices.Clone(sevenServices), call{"shop/db", "ops/metrics", 4317}, call{"shop/cache", "ops/metrics", 4317})
	for _, server := range []string{"auth", "cart", "catalog", "db", "orders", "web"} {
		calls = append(calls, call{"ops/metrics", "shop/" + server, 9100})
	}
	s.work(calls)
	x := record(t, s, "two-namespaces")

	out := x.enter("bulkhead protect -A")
	clear(s.addrs)
	for _, service := range services {
		s.Index.Withdraw("old-"+service, identity.SourceCNI)
		s.start(service)
	}
	s.work(calls)
	out = x.enter(x.next(out), "outside", "narrow")
	s.work(calls)
	x.enter(x.next(out))

	x.limit(3, 4)
	s.work(calls)
	s.expect(false, call{"shop/web", "shop/db", 5432}, call{"shop/web", "shop/cache", 6379})
}

// TestTranscriptOfFourProjects is a first day on a Docker host.
func TestTranscriptOfFourProjects(t *testing.T) {
	s := newScene(t)
	for name, published := range map[string][]uint16{
		"cloud/proxy": {80, 443}, "cloud/web": nil, "cloud/app": nil, "cloud/cron": nil, "cloud/db": nil, "cloud/redis": nil,
		"forge/server": {22, 3000}, "forge/db": nil, "forge/runner": nil, "media/stats": {8181}, "wiki/web": {80}, "wiki/db": {5432},
	} {
		s.startContainer(name, published...)
	}
	var calls []call
	for _, c := range []call{
		{"192.0.2.10", "cloud/proxy", 80}, {"192.0.2.11", "cloud/proxy", 443}, {"cloud/proxy", "cloud/web", 80}, {"cloud/web", "cloud/app", 9000},
		{"cloud/app", "cloud/db", 5432}, {"cloud/app", "cloud/redis", 6379}, {"cloud/cron", "cloud/db", 5432}, {"cloud/cron", "cloud/redis", 6379},
		{"192.0.2.10", "forge/server", 22}, {"forge/server", "forge/db", 5432}, {"forge/runner", "forge/server", 3000},
		{"192.0.2.10", "media/stats", 8181}, {"media/stats", "203.0.113.7", 443}, {"192.0.2.11", "wiki/web", 80}, {"wiki/web", "wiki/db", 5432},
	} {
		calls = append(calls, call{storedName(c.client), storedName(c.server), c.port})
	}
	s.work(calls)
	x := record(t, s, "four-projects")

	out := x.enter("bulkhead protect -A", "outside", "192.0.2.0/24", "192.0.2.0/24", "nobody", "addresses")
	s.work(calls)
	x.enter(x.next(out))

	x.limit(2, 7)
	if word := regexp.MustCompile(`\b(pods?|nodes?|ingress|egress|shadows?)\b|default/`).FindString(x.text.String()); word != "" {
		t.Errorf("got %q, want the words of a Docker host", word)
	}
	s.work(calls)
	s.expect(true, call{"192.0.2.99", "default/forge-server", 3000})
	s.expect(false, call{"default/cloud-web", "default/cloud-db", 5432}, call{"203.0.113.7", "default/forge-server", 22})
}

// storedName returns the name under which a service of a project is stored. An address stays as it is.
func storedName(name string) string {
	if project, service, found := strings.Cut(name, "/"); found {
		return "default/" + project + "-" + service
	}
	return name
}

// startContainer starts a container of "project/service".
func (s *scene) startContainer(name string, published ...uint16) {
	project, service, _ := strings.Cut(name, "/")
	s.start(storedName(name), func(w *identity.Workload) {
		w.Labels = identity.Labels{"com.docker.compose.project": project, "com.docker.compose.service": service}
		for _, port := range published {
			w.HostPorts = append(w.HostPorts, identity.HostPort{Protocol: identity.TCP, Port: port, Target: port, Published: true})
		}
	})
}

var threeContainers = []call{
	{"198.51.100.66", "default/blog-web", 80},
	{"default/blog-web", "default/blog-api", 8080},
	{"default/blog-api", "default/blog-db", 5432},
}

// newBlog returns a scene with the Compose project blog, which has been learned.
func newBlog(t *testing.T) *scene {
	s := newScene(t)
	s.lookedUp = map[string][]string{"default/blog-api": {"updates.example.com"}}
	s.startContainer("blog/web", 80)
	s.startContainer("blog/api")
	s.startContainer("blog/db")
	s.learn(threeContainers)
	return s
}

// newEnforcedBlog is like newBlog, after the transcript of the first runs.
func newEnforcedBlog(t *testing.T) *scene {
	s := newBlog(t)
	_, _ = s.execute("", strings.Fields("protect -n blog --yes --answer published:blog/web:TCP/80=outside")) // steps remain
	s.command("protect -n blog --yes")
	return s
}

// TestTranscriptOfScript has no terminal, and follows the printed commands.
func TestTranscriptOfScript(t *testing.T) {
	x := record(t, newBlog(t), "script")
	pipe := func(line string) string {
		out, _ := x.execute("", strings.Fields(line)[1:]) // steps may remain
		fmt.Fprintf(&x.text, "$ %s\n%s\n", line, out)
		return out
	}
	out := pipe("bulkhead protect -n blog")
	out = pipe(strings.Replace(x.printed(out, "To answer:"), "CHOICE", "outside", 1) + " --yes")
	x.work(threeContainers)
	pipe(x.next(out) + " --yes")
	x.work(threeContainers)
	x.expect(false, call{"default/blog-web", "default/blog-db", 5432})
}

func TestTranscriptOfOptionalSteps(t *testing.T) {
	x := record(t, newEnforcedBlog(t), "optional")
	out := x.enter("bulkhead protect -n blog --lookups --close-node --close")
	x.enter(x.next(out))
	if x.prompts != 3 {
		t.Errorf("got %d prompts, want one for what blocks nothing, and one in each run for what blocks", x.prompts)
	}
}

func TestTranscriptOfUndo(t *testing.T) {
	x := record(t, newEnforcedBlog(t), "undo")
	wrong := call{"default/blog-web", "default/blog-db", 5432}
	x.dial(wrong)
	out := x.enter("bulkhead protect -n blog --dry-run")
	out = x.enter(x.printed(out, "run:"))
	x.expect(true, wrong)
	x.enter(x.printed(out, "To revert this change:") + " --yes")
	x.expect(false, wrong)
}

const nextRelease = `name: blog
services:
  web: {image: web, ports: ["80:80"], environment: {API_URL: "http://api:8080"}}
  api: {image: api, environment: {DATABASE_URL: "postgres://db:5432/blog"}}
  db: {image: postgres}
  worker: {image: worker, environment: {DATABASE_URL: "postgres://db:5432/blog"}}
`

func TestTranscriptOfRelease(t *testing.T) {
	x := record(t, newEnforcedBlog(t), "release")
	x.check(os.WriteFile("compose.yaml", []byte(nextRelease), 0o644))
	x.enter("bulkhead policy simulate -f compose.yaml")
	x.enter("bulkhead policy generate -n blog --out policies")
	out := x.enter("bulkhead policy simulate -f compose.yaml --out policies")
	x.enter("bulkhead policy simulate -f compose.yaml -f policies")
	x.enter(x.printed(out, "next:"))
	x.enter("bulkhead policy simulate -f compose.yaml")
}

func TestTranscriptOfLargeRelease(t *testing.T) {
	s := newEnforcedBlog(t)
	s.command("protect -n blog --close --yes")
	x := record(t, s, "large-release")
	compose := nextRelease + "  cache: {image: redis}\n  queue: {image: rabbitmq}\n"
	for i := range 51 {
		compose += fmt.Sprintf("  app-%c%c: {image: app, depends_on: [queue], environment: {DATABASE_URL: \"postgres://db:5432/x\", "+
			"CACHE_URL: \"redis://cache:6379\", API_URL: \"http://api:8080\"}}\n", 'a'+i/26, 'a'+i%26)
	}
	x.check(os.WriteFile("compose.yaml", []byte(compose), 0o644))

	short := x.enter("bulkhead policy simulate -f compose.yaml")
	wide, _ := s.execute("", strings.Fields("policy simulate -f compose.yaml -o wide"))
	summary, _, _ := strings.Cut(short, "\n")
	if !strings.HasPrefix(summary, "57 workloads checked") || !strings.HasPrefix(wide, summary) || strings.Count(wide, "\nbreaks  ") != 3*51+1 {
		t.Errorf("got the first line %q, and with -o wide:\n%s\nwant the totals first, and each call", summary, wide)
	}
	t.Logf("%d lines, and %d with -o wide", strings.Count(short, "\n"), strings.Count(wide, "\n"))
}
