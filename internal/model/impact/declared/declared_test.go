package declared

import (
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

func TestNamedIn(t *testing.T) {
	_, v := cluster(t)
	for text, want := range map[string]string{
		"CACHE_HOST=redis":                               "shop/redis:0",
		"redis-cli -h redis ping":                        "shop/redis:0",
		"--servers=other,redis":                          "shop/redis:0",
		"X=redis://user:secret@redis:6379/0":             "shop/redis:6379",
		"X=redis-0.redis:6379":                           "shop/redis:6379",
		"X=mail.infra.svc.cluster.local.:25":             "infra/mail:25",
		"nc 10.96.0.7 6379":                              "shop/redis:0",
		"CACHE_TYPE=redis":                               "",
		"IMAGE=redis:7":                                  "",
		"SMTP_HOST=mail":                                 "",
		"SMTP_HOST=mail.infra.example.com":               "",
		"URL=redis://redis:6379@cache.example.com/redis": "",
	} {
		got := ""
		for _, r := range indexServices(v).namedIn(text, web) {
			got += fmt.Sprintf("%s:%d", r.Service, r.Port)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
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
	f.Fuzz(func(t *testing.T, text string) {
		for _, r := range indexServices(v).namedIn(text, web) {
			if !strings.Contains(text, r.Service.Name) && !strings.Contains(text, "10.96.0.7") {
				t.Errorf("%q does not name %s", text, r.Service)
			}
		}
	})
}
