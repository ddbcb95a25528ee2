package release_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

func check(t testing.TB, next, now string, o release.Options, observed ...api.Edge) *release.Report {
	t.Helper()
	return checkIn(t, next, now, o, func(w *release.World) { w.Observe(observed) })
}

// checkIn is like check, with a function that adds what a daemon would report.
func checkIn(t testing.TB, next, now string, o release.Options, adjust func(*release.World)) *release.Report {
	t.Helper()
	read := func(text string) *release.Manifests {
		m, err := release.Read(t.Context(), release.Input{Files: []api.File{{Name: "-", Data: text}}, Namespace: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	world, err := release.FromFiles(read(now))
	if err != nil {
		t.Fatal(err)
	}
	adjust(world)
	report, err := release.Check(read(next), world, o)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// summary lists calls as CLIENT>SERVER:PORT, with "!" if no rule can be written and "?" for a hint, and then the kinds of
// those unknowns that not every new release has.
func summary(r *release.Report) string {
	var words []string
	for _, d := range r.Denied {
		word := fmt.Sprintf("%s>%s:%d", d.Client, d.Server, d.Port)
		if d.Obstacle != "" {
			word += "!"
		}
		words = append(words, word)
	}
	for _, d := range r.Hints {
		words = append(words, fmt.Sprintf("%s>%s:%d?", d.Client, d.Server, d.Port))
	}
	for _, u := range r.Unknowns {
		if u.Kind != declared.UnknownState && u.Kind != declared.UnknownWorkload {
			words = append(words, u.Kind)
		}
	}
	return strings.NewReplacer("shop/", "", "default/shop-", "").Replace(strings.Join(words, " "))
}

func object(version, kind, name, body string) string {
	return fmt.Sprintf("---\napiVersion: %s\nkind: %s\nmetadata: {name: %s}\n%s\n", version, kind, name, body)
}

func deployment(name, container string, pod ...string) string {
	return object("apps/v1", "Deployment", name, fmt.Sprintf(
		"spec: {replicas: 2, selector: {}, template: {metadata: {labels: {app: %s}}, spec: {containers: [{%s}], %s}}}",
		name, container, strings.Join(pod, ",")))
}

func service(name, spec string) string {
	return object("v1", "Service", name, "spec: {selector: {app: "+name+"}, "+spec+"}")
}

// web returns a Deployment with variables in the form NAME=VALUE.
func web(variables ...string) string {
	list := ""
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		list += fmt.Sprintf("{name: %s, value: %q},", name, value)
	}
	return deployment("web", "env: ["+list+"]")
}

func closed(name, rules string) string {
	return object("bulkhead.dev/v1alpha1", "Policy", name, "spec: {podSelector: {}, policyTypes: [Ingress, Egress], "+rules+"}")
}

var (
	db   = deployment("db", "") + service("db", "ports: [{name: sql, port: 5432}, {name: admin, port: 8008}]")
	wall = closed("wall", "")
)

// write returns the files that a report writes.
func write(t *testing.T, r *release.Report, dir string) (documents string) {
	t.Helper()
	paths, err := r.Write(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		documents += "---\n" + string(text)
	}
	return documents
}

type scenario struct {
	name, release, want string

	now      string // default: wall
	answers  map[string]string
	observed []api.Edge
}

// run also verifies that the written rules allow exactly the facts, and that no password is reported or written.
func (s scenario) run(t *testing.T) {
	now := cmp.Or(s.now, wall)
	o := release.Options{Answers: s.answers, Dir: t.TempDir()}
	report := check(t, s.release, now, o, s.observed...)
	if got := summary(report); got != s.want {
		t.Fatalf("got %q, want %q\n%+v", got, s.want, report.Unknowns)
	}

	now += write(t, report, o.Dir)
	if text, _ := json.Marshal(report); strings.Contains(string(text)+now, "hunter") {
		t.Errorf("got a password in %s\n%s", text, now)
	}

	var left []string
	for word := range strings.FieldsSeq(s.want) {
		if strings.ContainsAny(word, "!?") || !strings.Contains(word, ">") {
			left = append(left, word)
		}
	}
	if got := summary(check(t, s.release, now, o, s.observed...)); got != strings.Join(left, " ") {
		t.Errorf("with the written rules: got %q, want %q\n%s", got, left, now)
	}
}

func TestSources(t *testing.T) {
	const url = `{DB_URL: "postgres://u:hunter.two@db/x", PIN: "hunter.two.com:22"}`
	secret := object("v1", "Secret", "s", "stringData: "+url)
	file := object("v1", "ConfigMap", "s", `data: {a.yaml: "db:\n  host: db\n  port: 5432\n", b.yaml: ""}`)
	mounts := func(name, volume string) string {
		return deployment(name, "volumeMounts: [{name: v}]", "volumes: [{name: v, "+volume+"}]")
	}
	const fromSecret, ofMap = "envFrom: [{secretRef: {name: s}}]", "configMap: {name: s}"
	patch := object("apps/v1", "Deployment", "web", "spec: {template: {metadata: {labels: {a: b}}, spec: {containers: []}}}")
	const route = "spec: {defaultBackend: {service: {name: db, port: {number: $PORT}}}}"
	front := func(port string) string { return object("v1", "Service", "a", "spec: {ports: [{"+port+"}]}") }

	for _, s := range []scenario{
		{name: "variable", release: web("NAME=db", "URL=postgres://$(NAME)"), want: "web>db:5432"},
		{name: "unresolved variable", release: web("URL=postgres://$(NAME)"), want: "variable"},
		{name: "port beside host", release: web("DB_HOST=db", "DB_PORT=8008"), want: "web>db:8008"},
		{name: "further port", release: web("DB_HOST=db", "DB_PORT=5432", "DB_UI_PORT=8008"), want: "web>db:5432 web>db:8008?"},
		{name: "unused file", release: file, want: "client"},
		{name: "fetched file", release: strings.Replace(file, "name: s", "name: s, labels: {x: z}", 1) + web("LABEL=x"), want: "web>db:5432?"},
		{name: "no port", release: web("DB_HOST=db", "PORT=8008"), want: "web>db:0!"},
		{name: "NO_PROXY", release: web("NO_PROXY=localhost,db,db.shop.svc")},
		{name: "Secret", release: secret + deployment("web", fromSecret), want: "web>db:5432"},
		{name: "addresses in a Secret", want: "web>192.0.2.1:99? web>2001:db8::1:99?", release: deployment("web", fromSecret) +
			object("v1", "Secret", "s", `stringData: {A: "192.0.2.1:99", B: "[2001:db8::1]:99"}`)},
		{name: "overridden", release: secret + deployment("web", fromSecret+", env: [{name: DB_URL}]")},
		{name: "missing Secret", release: deployment("web", fromSecret), want: "settings"},
		{name: "mounted Secret", release: secret + mounts("web", "secret: {secretName: s}"), want: "web>db:5432"},
		{name: "own file", release: file + mounts("web", ofMap), want: "web>db:5432"},
		{name: "other file", release: file + mounts("web", "configMap: {name: s, items: [{key: b.yaml}]}")},
		{name: "shared file", release: file + mounts("a", ofMap) + mounts("b", ofMap), want: "a>db:5432? b>db:5432?"},
		{name: "later patch", release: web("A=db:5432") + patch, want: "web>db:5432 file"},
		{name: "earlier patch", release: patch + web("A=db:5432"), want: "web>db:5432 file"},
		{name: "template", release: object("networking.k8s.io/v1", "Ingress", "a", route), want: "variable"},
		{name: "variable port", release: front("port: $PORT"), want: "variable"},
		{name: "variable target", release: front("port: 80, targetPort: '${PORT}'"), want: "variable"},
		{name: "port of a chart", release: front("port: {{ .Values.port }}"), want: "variable"},
		{name: "variable container port", release: deployment("web", "ports: [{containerPort: $PORT}]"), want: "variable"},
		{name: "unread kind", release: object("example.com/v1", "Route", "a", ""), want: "kind"},
		{name: "unchanged", release: web("A=db:5432"), now: wall + db + web("A=db:5432")},
		{name: "temporary rules", release: web("A=db:5432"), want: "web>db:5432",
			now: closed("wall", "ingress: [{expires: 2999-01-01}], egress: [{expires: 2999-01-01}]")},
	} {
		s.release += db
		t.Run(s.name, s.run)
	}
}

func TestEnds(t *testing.T) {
	const outside, port = "URL=postgres://db.example.com", "ports: [{port: 80}]"
	alias := object("v1", "Service", "db", "spec: {type: ExternalName, externalName: db.example.com}")
	binding := object("rbac.authorization.k8s.io/v1", "RoleBinding", "a", "subjects: [{kind: ServiceAccount, name: default}]")
	ring := func(v ...string) string {
		return strings.Replace(web(v...), "Deployment", "StatefulSet", 1) + service("web", "clusterIP: None, "+port)
	}
	balancer := web() + service("web", "type: LoadBalancer, "+port)
	const ranges = "type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerSourceRanges: [192.0.2.0/24], "
	scraped := strings.Replace(web(), "{labels:", `{annotations: {prometheus.io/scrape: "true", prometheus.io/port: "90"}, labels:`, 1)
	enforced := func(name string, pod ...string) string {
		return deployment(name, "", pod...) + strings.Replace(wall, "podSelector: {}", "podSelector: {matchLabels: {app: "+name+"}}", 1)
	}
	mesh := object("v1", "Namespace", "shop, labels: {istio.io/dataplane-mode: ambient}", "")
	route := object("networking.k8s.io/v1", "Ingress", "a, annotations: {bulkhead.dev/route-client: 192.0.2.0/24}",
		"spec: {defaultBackend: {service: {name: db, port: {name: admin}}}}")

	for _, s := range []scenario{
		{name: "outside host", release: web(outside), want: "web>db.example.com:5432"},
		{name: "outside address", release: web("DB_ADDR=192.0.2.1:99"), want: "web>192.0.2.1:99"},
		{name: "allowed by address", release: web(outside), want: "host",
			now: closed("wall", "egress: [{to: [{ipBlock: {cidr: 192.0.2.0/24}}]}]")},
		{name: "link", release: web("URL=https://example.com/help"), want: "web>example.com:443?"},
		{name: "ExternalName", release: alias + web("URL=postgres://db"), want: "web>db.example.com:5432"},
		{name: "unknown namespace", release: web("URL=postgres://db.data.svc"), want: "host"},
		{name: "unknown pods", release: web("URL=http://db") + service("db", port), want: "host"},
		{name: "Role", release: web() + binding, want: "web>kube-apiserver:0?"},
		{name: "allowed Role", release: web() + binding, now: closed("wall", "egress: [{to: [{apiServer: true}], ports: [{port: 443}]}]")},
		{name: "named member", release: ring("PEERS=web-1.web:7946"), want: "web>web:7946 web>web:80?"},
		{name: "possible member", release: ring(), want: "web>web:80?"},
		{name: "own Service", want: "web>web:80?",
			release: strings.Replace(web("A=http://web"), "replicas: 2", "replicas: 1", 1) + service("web", port)},
		{name: "balancer", release: balancer, want: "world>web:80 node:*>web:80"},
		{name: "unchanged balancer", release: balancer, now: wall + balancer, want: "world>web:80?"},
		{name: "source ranges", release: web() + service("web", ranges+port), want: "192.0.2.0/24>web:80"},
		{name: "node port", release: web() + service("web", "type: NodePort, "+port), want: "world>web:80!"},
		{name: "outside client of a route", release: db + route, want: "192.0.2.0/24>db:8008"},
		{name: "unknown scraper", release: scraped, want: "client"},
		{name: "running Prometheus", release: scraped, now: enforced("prometheus"), want: "prometheus>web:90?"},
		{name: "enforced unknown scraper", release: scraped, now: enforced("agent"), want: "client"},
		{name: "Prometheus with fixed targets", release: scraped, want: "client",
			now: enforced("prometheus", "volumes: [{name: a, configMap: {name: a}}]") + object("v1", "ConfigMap", "a", "data: {a.yml: static_configs}")},
		{name: "scraper", release: scraped + db, answers: map[string]string{"scraper:shop/db": "all"}, want: "db>web:90"},
		{name: "ambient mesh", release: mesh + db + web("DB_HOST=db"), want: "web>db:15008 mesh"},
		{name: "moved port", release: service("db", "ports: [{port: 5432, targetPort: 6432}]"), want: "web>db:6432",
			now:      db + web() + closed("wall", "ingress: [{ports: [{port: 5432}]}], egress: [{}]"),
			observed: []api.Edge{{Client: "shop/web", Server: "shop/db", Protocol: "TCP", Port: 5432, Count: 1}}},
	} {
		t.Run(s.name, s.run)
	}
}

func TestCompose(t *testing.T) {
	const labels = "web: {labels: [traefik.http.services.a.loadbalancer.server.port=81]}"
	for _, s := range []scenario{
		{name: "port of the image", release: "web: {environment: [DB_HOST=db]}", want: "web>db:5432"},
		{name: "host name", release: "web: {command: 'run --db store:99'}", want: "web>db:99"},
		{name: "link", release: "web: {links: ['db:sql'], environment: [DB_HOST=sql]}", want: "web>db:5432"},
		{name: "link in capitals", release: "web: {links: ['db:SQL'], environment: [DB_HOST=SQL]}", want: "web>db:5432"},
		{name: "name with network", release: "web: {environment: [DB_HOST=db.shop_default]}", want: "web>db:5432"},
		{name: "healthcheck", release: "web: {healthcheck: {test: 'nc -z db 1 && curl web:80'}}", want: "web>db:1"},
		{name: "disabled healthcheck", release: "web: {healthcheck: {test: 'nc -z db 1', disable: true}}"},
		{name: "hooks", release: "web: {post_start: [{command: a, environment: [URL=db:1]}], pre_stop: [{command: 'a db:2'}]}",
			want: "web>db:1 web>db:2"},
		{name: "mounts", release: "web: {volumes: ['./conf:/a', '../x:/b', '/var/run/docker.sock:/s', 'data:/d']}", want: "settings settings"},
		{name: "passed through", release: "web: {environment: [UNSET_HOST]}", want: "variable"},
		{name: "nested variables", release: "web: {command: 'a ${UNSET_A:-db}:1${UNSET_B} ${UNSET_C:-${UNSET_D}} ${UNSET_E:+${UNSET_F}}'}",
			want: "web>db:1 variable variable"},
		{name: "depends_on", release: "web: {depends_on: [db]}", want: "web>db:5432?"},
		{name: "shared network", release: "vpn: {}, web: {network_mode: 'service:vpn', command: 'a db:1'}", want: "vpn>db:1"},
		{name: "published", release: "web: {ports: ['8080:80', '127.0.0.1:81:81']}", want: "world>web:80!"},
		{name: "answered", release: "web: {ports: ['8080:80']}", want: "world>web:80",
			answers: map[string]string{"published:default/shop-web:TCP/80": "outside"}},
		{name: "Traefik", release: "edge: {image: 'traefik:3'}, " + labels, want: "edge>web:81"},
		{name: "no Traefik", release: labels, want: "route"},
		{name: "variables", release: "web: {command: 'a postgres://${UNSET_A}:${UNSET_B:?}@${UNSET_C:-db}', env_file: absent}",
			want: "web>db:5432 variable variable settings"},
	} {
		s.release = "services: {db: {image: 'postgres:17', hostname: store}, " + s.release + "}"
		s.now = closed("wall, namespace: default", "")
		t.Run(s.name, s.run)
	}
}

func TestNewWorkload(t *testing.T) {
	for name, tt := range map[string]struct {
		now           string
		listed, fails bool
	}{
		"open":          {db, false, false},
		"running":       {wall + web(), false, false},
		"cut off":       {db + wall, true, true},
		"only DNS":      {db + closed("wall", "egress: [{ports: [{port: 53, protocol: UDP}]}]"), true, true},
		"can be called": {db + closed("wall", "ingress: [{}]"), true, false},
	} {
		r := check(t, web(), tt.now, release.Options{})
		listed := len(r.Unknowns) == 1 && r.Unknowns[0].Command == "bulkhead protect shop/web --trial 30m"
		if listed != tt.listed || r.Fails() != tt.fails {
			t.Errorf("%s: got %+v, want listed %t and failure %t", name, r, tt.listed, tt.fails)
		}
	}
}

func TestPortClosedAfterItsAnswer(t *testing.T) {
	const spec = "ports: [{containerPort: 80, hostPort: 8080}]"
	answered := closed(`wall, annotations: {bulkhead.dev/answers: "published:web:TCP/80=outside"}`, "")
	for _, s := range []scenario{
		{name: "published before", now: answered + deployment("web", spec), want: "world>web:80?"},
		{name: "published by the release", now: answered + web(), want: "world>web:80"},
	} {
		s.release = deployment("web", spec)
		t.Run(s.name, s.run)
	}
}

func TestResolvers(t *testing.T) {
	const project = "services: {dns: {networks: {default: {ipv4_address: 192.0.2.53}}}, web: {dns: [192.0.2.53, 192.0.2.9]}}"
	for _, s := range []scenario{
		{name: "closed", want: "web>dns:53 web>dns:53"},
		{name: "only UDP", now: "ingress: [{ports: [{protocol: UDP, port: 53}]}]", want: "web>dns:53?"},
		{name: "the client needs no rule", now: "ingress: [{}]"},
	} {
		s.release = project
		s.now = closed("wall, namespace: default", s.now)
		t.Run(s.name, s.run)
	}
}

func TestResolverOfANewName(t *testing.T) {
	const project = "services: {dns: {networks: {default: {ipv4_address: 192.0.2.53}}}, web: {dns: [192.0.2.53]%s}}"
	called := func(verdict string, names ...string) []api.Edge {
		return []api.Edge{{Client: "default/shop-web", Server: "198.51.100.7", Protocol: "TCP", Port: 443, Count: 1, Names: names, Verdict: verdict}}
	}
	const hints, facts = "web>dns:53? web>dns:53?", "web>dns:53 web>dns:53"
	for name, c := range map[string]struct {
		variables string
		observed  []api.Edge
		want      string
	}{
		"no name":                   {want: hints},
		"a declared name":           {variables: ", environment: {DB: 'postgres://db.example:5432/'}", want: facts},
		"a called name":             {observed: called(api.VerdictAllow, "pay.example"), want: facts},
		"a name that is denied now": {observed: called(api.VerdictDeny, "pay.example"), want: hints},
		"a called address":          {observed: called(api.VerdictAllow), want: hints},
	} {
		read := func(texts ...string) *release.Manifests {
			var files []api.File
			for i, text := range texts {
				files = append(files, api.File{Name: fmt.Sprint(i, ".yaml"), Data: text})
			}
			m, err := release.Read(t.Context(), release.Input{Files: files, Namespace: "shop"})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		world, err := release.FromFiles(read(fmt.Sprintf(project, ""), closed("wall, namespace: default", "egress: [{}]")))
		if err != nil {
			t.Fatal(err)
		}
		world.Observe(c.observed)
		report, err := release.Check(read(fmt.Sprintf(project, c.variables)), world, release.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := summary(report); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestResolversOfPods(t *testing.T) {
	const ports = "ports: [{port: 53, protocol: UDP, targetPort: 5353}]"
	now := db + deployment("own", "") + service("own", "clusterIP: 10.96.0.11, "+ports) +
		object("apps/v1", "Deployment", "coredns, namespace: kube-system", "spec: {selector: {}, template: {metadata: {labels: {app: dns}}}}") +
		object("v1", "Service", "kube-dns, namespace: kube-system", "spec: {selector: {app: dns}, "+ports+"}") +
		closed("wall, namespace: kube-system", "") +
		object("bulkhead.dev/v1alpha1", "Policy", "own", "spec: {podSelector: {matchLabels: {app: own}}, policyTypes: [Ingress]}")
	const callsDB = "env: [{name: DB, value: 'db:5432'}]"

	for _, s := range []scenario{
		{name: "the cluster's", release: deployment("web", callsDB), want: "web>kube-system/coredns:5353"},
		{name: "no name", release: web()},
		{name: "a called name", release: web(), want: "web>kube-system/coredns:5353",
			observed: []api.Edge{{Client: "shop/web", Server: "pay.example", Protocol: "TCP", Port: 443, Count: 1, Names: []string{"pay.example"}}}},
		{name: "the node's", release: deployment("web", callsDB, "dnsPolicy: Default")},
		{name: "its own", release: deployment("web", callsDB, "dnsPolicy: None", "dnsConfig: {nameservers: [10.96.0.11]}"), want: "web>own:5353"},
	} {
		s.now = now
		t.Run(s.name, s.run)
	}
}

func TestUnusedCallInSettings(t *testing.T) {
	next := object("v1", "ConfigMap", "s", `data: {A: "db:5432"}`) +
		deployment("web", `envFrom: [{configMapRef: {name: s}}], args: [--admin, "db:8008"]`)
	now := wall + db + web()

	var offered []string
	for _, d := range check(t, next, now, release.Options{}).Denied {
		if d.IfUnused != "" {
			offered = append(offered, d.IfUnused)
		}
	}
	answers, err := release.ParseAnswers(offered)
	if err != nil {
		t.Fatal(err)
	}
	scenario{release: next, now: now, answers: answers, want: "web>db:8008 web>db:5432?"}.run(t)
}
