package protect_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// transcript is the session of a user who pipes the output. To update the files in testdata, run the tests with UPDATE=1,
// and read the difference as a newcomer would.
type transcript struct {
	*scene
	text        strings.Builder
	runs, lines int // of protect
}

// varying matches the parts of an output that depend on the clock or the process.
var varying = regexp.MustCompile(`\d+[smh] ago|watched \w+|by .* \(pid \d+\)|\d{4}-\d\d-\d\d \d\d:\d\d(:\d\d)?|[A-Z][a-z]{2} [ \d]\d \d\d:\d\d(:\d\d)?`)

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

// enter runs a command line without quotes, and returns its output.
func (x *transcript) enter(line string) string {
	args := strings.Fields(line)[1:]
	out, err := x.execute("", args)
	if err != nil && err.Error() != "" {
		out += "bulkhead: " + err.Error() + "\n"
	}
	if args[0] == "protect" {
		x.runs++
		x.lines += strings.Count(out, "\n")
	}
	fmt.Fprintf(&x.text, "$ %s\n%s\n", line, out)
	return out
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

func TestTranscriptOfSevenServices(t *testing.T) {
	const maxRuns, maxLines = 6, 150
	s := newScene(t, "shop/auth", "shop/cache", "shop/cart", "shop/catalog", "shop/db", "shop/orders", "shop/web")
	s.lookedUp = map[string][]string{}
	s.apply("enforce", fourPolicies)
	s.learn(sevenServices)
	x := record(t, s, "seven-services")

	// The user follows the output, and answers every question with the narrowest choice that keeps the shop public.
	choose := strings.NewReplacer("TCP/8443=CHOICE", "TCP/8443=outside", "=CHOICE", "=narrow")
	out := x.enter("bulkhead protect -n shop --yes")
	for x.runs < 3*maxRuns && !strings.Contains(out, "none has excess permissions\nnext: bulkhead alerts") {
		s.work(sevenServices)
		label := "next:"
		if strings.Contains(out, "to answer:") {
			label = "to answer:"
		}
		out = x.enter(strings.TrimSuffix(choose.Replace(x.printed(out, label)), " --yes") + " --yes")
	}

	if x.runs > maxRuns || x.lines > maxLines {
		t.Errorf("got %d runs and %d lines, want at most %d and %d", x.runs, x.lines, maxRuns, maxLines)
	}
	t.Logf("%d runs, %d lines", x.runs, x.lines)
	s.work(sevenServices)
	s.expect(false, call{"shop/web", "shop/db", 5432}, call{"shop/cart", "203.0.113.7", 443}, call{"203.0.113.7", "shop/db", 5432})
}

// TestTranscriptOfLittleTraffic has a user who does not wait for more traffic, and two services with policies of their own.
func TestTranscriptOfLittleTraffic(t *testing.T) {
	const maxRuns, maxLines = 6, 150
	s := newScene(t, "shop/auth", "shop/cache", "shop/cart", "shop/catalog", "shop/db", "shop/orders", "shop/web")
	s.accept = ""
	s.lookedUp = map[string][]string{}
	s.apply("learn", networkPolicy("db", "podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {}}]}]")+
		networkPolicy("cache", "podSelector: {matchLabels: {app: cache}}, ingress: [{ports: [{port: 6379}]}]"))
	s.work(sevenServices)
	x := record(t, s, "little-traffic")

	choose := strings.NewReplacer("TCP/8443=CHOICE", "TCP/8443=outside", "=CHOICE", "=narrow")
	out := x.enter("bulkhead protect -n shop --accept start --yes")
	for x.runs < 3*maxRuns && !strings.Contains(out, "none has excess permissions") {
		s.work(sevenServices)
		label := "next:"
		for _, other := range []string{"to answer:", "to accept the risk:"} {
			if strings.Contains(out, other) {
				label = other
			}
		}
		out = x.enter(strings.TrimSuffix(choose.Replace(x.printed(out, label)), " --yes") + " --yes")
	}

	if x.runs > maxRuns || x.lines > maxLines {
		t.Errorf("got %d runs and %d lines, want at most %d and %d", x.runs, x.lines, maxRuns, maxLines)
	}
	t.Logf("%d runs, %d lines", x.runs, x.lines)
	s.work(sevenServices)
	s.expect(false, call{"shop/web", "shop/db", 5432}, call{"shop/web", "shop/cache", 6379})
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
	for _, name := range []string{"web", "api", "db"} {
		s.start("default/blog-"+name, func(w *identity.Workload) {
			w.Labels = identity.Labels{"com.docker.compose.project": "blog", "com.docker.compose.service": name}
			if name == "web" {
				w.HostPorts = []identity.HostPort{{Protocol: identity.TCP, Port: 80, Target: 80, Published: true}}
			}
		})
	}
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

func TestTranscriptOfCompose(t *testing.T) {
	x := record(t, newBlog(t), "compose")
	out := x.enter("bulkhead protect -n blog")
	out = x.enter(strings.Replace(x.printed(out, "to answer:"), "CHOICE", "outside", 1) + " --yes")
	x.work(threeContainers)
	out = x.enter(x.printed(out, "next:") + " --yes")
	x.enter(x.printed(out, "next:") + " --yes")
	x.work(threeContainers)
	x.expect(false, call{"default/blog-web", "default/blog-db", 5432})
}

func TestTranscriptOfLookups(t *testing.T) {
	x := record(t, newEnforcedBlog(t), "lookups")
	out := x.enter("bulkhead protect -n blog --lookups --yes")
	x.enter(x.printed(out, "next:") + " --yes")
}

func TestTranscriptOfUndo(t *testing.T) {
	x := record(t, newEnforcedBlog(t), "undo")
	wrong := call{"default/blog-web", "default/blog-db", 5432}
	x.dial(wrong)
	out := x.enter("bulkhead protect -n blog")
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
