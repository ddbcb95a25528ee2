package declared

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

const manifests = `
{apiVersion: v1, kind: Service, metadata: {name: redis, namespace: shop}, spec: {clusterIP: 10.96.0.7, selector: {app: redis}, ports: [{name: a, port: 6379}, {name: b, port: 80, targetPort: 9121}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: mail, namespace: infra}, spec: {clusterIP: None, selector: {app: mail}, ports: [{port: 25}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: redis, namespace: shop, labels: {app: redis}}, status: {podIP: 10.1.0.2}, spec: {containers: [{name: c, args: [--announce, "redis:6379"]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: mail, namespace: infra, labels: {app: mail}}, status: {podIP: 10.1.0.3}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop}, spec: {containers: [{name: c, args: [--smtp, mail.infra], env: [{name: CACHE_HOST, value: redis}]}]}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: backup, namespace: shop}, spec: {jobTemplate: {spec: {template: {spec: {containers: [{name: c, command: [dump, "redis:6379"]}]}}}}}}
`

func cluster(t testing.TB) (*kube.Inventory, *identity.View) {
	inv, err := kube.ParseManifests("shop.yaml", []byte(manifests))
	if err != nil {
		t.Fatal(err)
	}
	ix := identity.NewIndex("n")
	ix.SetServices(inv.Services)
	for _, w := range inv.Workloads {
		ix.Upsert(w)
	}
	return inv, ix.View()
}

var web = identity.Service{Namespace: "shop", Name: "web"}

// namedIn describes the findings of shop/web in a text. A hint ends with "?", and an unknown is its kind.
func namedIn(v *identity.View, text string, from origin) string {
	return describe(v, scan("", text), from)
}

func describe(v *identity.View, s *scanner, from origin) string {
	var d Declarations
	d.resolve(s, from, clusterDNS{v, indexServices(v), web.Namespace}, "")
	d.unresolved(s, from, "")

	var words []string
	for _, f := range d.Findings {
		word := fmt.Sprintf("%s:%d", cmp.Or(f.Host, f.Service.String()), f.Port)
		if f.Hint {
			word += "?"
		}
		words = append(words, word)
	}
	for _, u := range d.Unknowns {
		words = append(words, u.Kind)
	}
	return strings.Join(words, " ")
}

func TestNamedIn(t *testing.T) {
	_, v := cluster(t)
	for _, tt := range [][2]string{
		{"CACHE_HOST=redis", "shop/redis:0"},
		{"redis-cli -h redis ping", "shop/redis:0"},
		{"redis-cli -h redis -p 6379", "shop/redis:6379"},
		{"--cache-host=redis --port=80", "shop/redis:0"},
		{"--servers=other,redis", "shop/redis:0"},
		{"X=redis://user:secret@redis:6379/0", "shop/redis:6379"},
		{"X=REDIS:6379", "shop/redis:6379"},
		{"X=redis://redis", "shop/redis:6379"},
		{"X=redis-0.redis:6379", "shop/redis:6379"},
		{"X=mail.infra.svc.cluster.local.:25", "infra/mail:25"},
		{"X=mail.infra:587", "infra/mail:587"},
		{"X=dns:///redis:80", "shop/redis:80"},
		{"X=u:p@tcp(redis:6379)/x", "shop/redis:6379"},
		{"X=Password=redis;Host=redis;Port=80", "shop/redis:80"},
		{"--store=dnssrv+_a._tcp.redis.shop.svc", "shop/redis:6379"},
		{"nc 10.96.0.7 6379", "shop/redis:6379"},
		{"cache:\n  host: redis\n  port: 6379\n", "shop/redis:6379"},
		{`{"password": "redis", "host": "redis", "port": 80}`, "shop/redis:80"},
		{"server:\n  redis:\n    size: 3\n# url: redis://redis", ""},
		{"CACHE_TYPE=redis", "shop/redis:0?"},
		{"IMAGE=redis:7", ""},
		{"NO_PROXY=localhost,redis,redis.shop.svc", ""},
		{"no_proxy:\n- redis.shop\n- mail.infra", ""},
		{"URL=http://localhost:80/redis", ""},
		{"SMTP_HOST=mail", "host"},
		{"URL=postgres://db.prod", "host"},
		{"URL=http://$(PEER):80", "variable"},
		{"SMTP_HOST=mail.infra.example.com", "mail.infra.example.com:0?"},
		{"URL=https://docs.example.com/@redis", "docs.example.com:443?"},
		{"URL=jdbc:postgresql://db.example.com/x", "db.example.com:5432"},
		{"URL=mongodb://a.example.com:1,b.example.com:2/x", "a.example.com:1 b.example.com:2"},
		{"URL=postgres://[2001:db8::1]:6432", "2001:db8::1:6432"},
		{"URL=http://localhost/probe?target=redis:6379", "shop/redis:6379?"},
		{"URL=http://redis:80/login?next=https://app.example.com:8443/x", "shop/redis:80 app.example.com:8443?"},
		{"URL=http://localhost/?a=1,http://redis:80/?b=2 redis:6379", "shop/redis:80 shop/redis:6379"},
		{"URL=http://localhost/,http://redis:80/?host=mail.infra", "shop/redis:80 infra/mail:0?"},
		{"URL=redis://redis:6379@cache.example.com/redis", "cache.example.com:6379"},
	} {
		if got := namedIn(v, tt[0], ownSettings); got != tt[1] {
			t.Errorf("%q: got %q, want %q", tt[0], got, tt[1])
		}
	}
}

func TestSecretsYieldOnlyHosts(t *testing.T) {
	_, v := cluster(t)
	for _, tt := range [][2]string{
		{"DATABASE=redis", ""},
		{"PIN=very.private.com:1234", ""},
		{"PASSWORD=http://very.private.com", ""},
		{"URL=redis://u:a@very.private.com@redis", "shop/redis:6379"},
		{"URL=redis://very.private.com:1/2@redis", "shop/redis:6379"},
		{"URL=redis://very.private.com:1/2/3=@redis", "shop/redis:6379"},
		{"URL=redis://very.private.com:a b@redis", ""},
		{"URL=very.private.com@redis:6379", "shop/redis:6379"},
	} {
		if got := namedIn(v, tt[0], origin{secret: true}); got != tt[1] {
			t.Errorf("%q: got %q, want %q", tt[0], got, tt[1])
		}
	}
}

func TestUnseenOfContainers(t *testing.T) {
	_, v := cluster(t)
	db := identity.Service{Namespace: "shop", Name: "db"}
	refs := ReadContainers([]Container{
		{Service: web, Networks: []string{"a"}, Needs: []string{"idle"},
			Env: map[string]string{"DB_HOST": "db", "SMTP_URL": "smtps://mail.example.com"}},
		{Service: identity.Service{Name: "elsewhere"}, Hosts: []string{"db"}, Networks: []string{"b"}},
		{Service: identity.Service{Name: "idle"}, Hosts: []string{"idle"}, Networks: []string{"a"}},
		{Service: db, Hosts: []string{"db"}, Networks: []string{"a"}},
	}).Facts()
	listening := func(identity.Service) []identity.ContainerPort {
		return []identity.ContainerPort{{Protocol: identity.TCP, Port: 5432}}
	}
	call := func(server flow.End, port uint16) flow.Edge {
		k := flow.Key{Client: podEnd(web), Server: server, Protocol: identity.TCP, Port: port}
		return flow.Edge{Key: k, AtClient: flow.Tally{Allowed: 1}}
	}

	for want, edges := range map[string][]flow.Edge{
		"[shop/web → mail.example.com TCP/465 shop/web → shop/db TCP/5432]": {call(hostEnd("192.0.2.1"), 443)},
		"[]": {call(podEnd(db), 6432), call(hostEnd("192.0.2.1"), 465)},
	} {
		var got []string
		for _, d := range unseenReferences(edges, v, WithListening(refs, edges, listening), nil) {
			got = append(got, d.Key.String())
		}
		if fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestUnseen(t *testing.T) {
	inv, v := cluster(t)
	jobs := inv.CronJobPods()
	edges := []flow.Edge{{Key: flow.Key{Client: podEnd(web), Server: podEnd(identity.Service{Namespace: "shop", Name: "redis"}), Protocol: identity.TCP, Port: 6379}, AtClient: flow.Tally{Allowed: 1}}}
	unseen := func() []Dependency {
		return Unseen(edges, v, References(append(inv.Pods, jobs...), v, nil), []identity.Workload{kube.Workload(&jobs[0], nil)})
	}
	var got []string
	for _, d := range unseen() {
		subject, _, _ := strings.Cut(d.String(), ":")
		got = append(got, subject)
	}
	want := []string{"shop/backup → shop/redis TCP/6379", "shop/backup", "shop/web → infra/mail TCP/25", "infra/mail TCP/25", "shop/redis TCP/9121"}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	edges = append(edges, flow.Edge{Key: unseen()[0].Key, Decision: flow.Decision{At: time.Now()}})
	if left := unseen(); len(left) != len(want)-1 {
		t.Errorf("after a decision: %q", left)
	}
}

func FuzzNamedIn(f *testing.F) {
	_, v := cluster(f)
	f.Add("X=redis://user:secret@redis:6379/0")
	f.Add("hosts:\n- '[::1]:$(PORT)' # a+b://")
	f.Fuzz(func(t *testing.T, text string) {
		describe(v, scan("", "#!/bin/sh\n"+text), ownSettings) // it must not panic
		named := strings.Contains(strings.ToLower(text), "redis") || strings.Contains(text, "10.96.0.7")
		if got := namedIn(v, text, ownSettings); strings.Contains(got, "shop/redis") && !named {
			t.Errorf("%q: got %s, want no Service", text, got)
		}
	})
}
