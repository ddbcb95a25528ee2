package directory

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// host builds the snapshot of a test.
type host struct {
	*identity.Index
	Snapshot
	started int
}

func newHost() *host {
	return &host{Index: identity.NewIndex(""), Snapshot: Snapshot{Sharers: map[string][]string{}}}
}

// start starts the workload NAMESPACE/NAME with labels of the form KEY=VALUE.
func (h *host) start(name string, labels ...string) {
	s := service(name)
	h.started++
	w := identity.Workload{ID: name, Namespace: s.Namespace, Name: s.Name, Local: true, Source: identity.SourceCNI, Labels: identity.Labels{}}
	for _, label := range labels {
		key, value, _ := strings.Cut(label, "=")
		w.Labels[key] = value
	}
	w.Service = identity.ServiceOfPod(s.Namespace, s.Name, identity.Owner{}, w.Labels, nil)
	w.Addrs = []netip.Addr{netip.AddrFrom4([4]byte{10, 9, byte(h.started >> 8), byte(h.started)})}
	h.Upsert(w)
}

// ran is like start for a workload that has ended.
func (h *host) ran(name string, labels ...string) {
	h.start(name, labels...)
	h.Index.View()
	h.Withdraw(name, identity.SourceCNI)
}

func (h *host) directory() *Directory {
	h.Snapshot.View = h.Index.View()
	return Of(h.Snapshot)
}

func service(name string) identity.Service {
	s, _ := identity.ParseService(name)
	return s
}

func compose(project, name string, more ...string) []string {
	return append([]string{"com.docker.compose.project=" + project, "com.docker.compose.service=" + name}, more...)
}

// meaning describes the result of Find.
func meaning(d *Directory, name string) string {
	m, err := d.Find(name)
	if e := new(Error); errors.As(err, &e) && e.Ambiguous {
		return "either " + strings.Join(e.Candidates, " ")
	} else if err != nil {
		return "unknown " + strings.Join(e.Candidates, " ")
	}
	return strings.Join(Names(m.Services), " ")
}

func mixedHost() *host {
	h := newHost()
	h.start("default/shop-db-1", compose("shop", "db")...)
	h.start("default/shop-app-1", compose("shop", "app")...)
	h.start("default/blog-db-1", compose("blog", "db")...)
	h.start("default/a-b-c-1", compose("a-b", "c")...)
	h.start("default/a-b-c-2", compose("a", "b-c", identity.QualifiedLabel+"=true")...)
	h.start("default/mail_smtp.1.x", "com.docker.stack.namespace=mail", "com.docker.swarm.service.name=mail_smtp")
	h.ran("default/shop-backup-run-1", compose("shop", "backup", "com.docker.compose.oneoff=True")...)
	h.Sharers["default/shop-app-1"] = SharerNames("shop-worker-1", identity.Labels{
		"com.docker.compose.project": "shop", "com.docker.compose.service": "worker",
	})

	for _, namespace := range []string{"prod", "staging"} {
		h.start(namespace+"/alloc", "com.hashicorp.nomad.job_name=pay", "com.hashicorp.nomad.task_group_name=api")
	}
	for _, version := range []string{"v1", "v2"} {
		h.start("books/reviews-"+version+"-7d9f8b6c5-x2x4z", "app=reviews", "version="+version, "pod-template-hash=7d9f8b6c5")
	}
	h.SetServices([]identity.KubeService{{Namespace: "books", Name: "stable", Selector: identity.Labels{"app": "reviews", "version": "v1"}}})
	return h
}

var spellings = [][2]string{
	{"default/shop-db", "default/shop-db"},
	{"shop/db", "default/shop-db"},
	{"shop/shop-db", "default/shop-db"},
	{"default/shop-db-1", "default/shop-db"},
	{"shop/shop-db-1", "default/shop-db"},
	{"shop/backup", "default/shop-backup"},
	{"shop/worker", "default/shop-app"},
	{"default/shop-worker", "default/shop-app"},
	{"default/shop-worker-1", "default/shop-app"},
	{"a-b/c", "default/a-b-c"},
	{"a/b-c", "default/a.b-c"},
	{"mail/smtp", "default/mail_smtp"},
	{"pay/api", "either prod/pay-api staging/pay-api"},
	{"books/reviews-v1", "books/reviews-v1"},
	{"books/reviews-v2-7d9f8b6c5-x2x4z", "books/reviews-v2"},
	{"books/reviews", "books/reviews-v1 books/reviews-v2"},
	{"books/stable", "books/reviews-v1"},
	{"default/db", "unknown blog/db shop/db"},
	{"shop/apq", "unknown shop/app"},
	{"blog/shop-db", "unknown shop/db"},
	{"shop/elsewhere", "unknown "},
}

func TestFind(t *testing.T) {
	h := mixedHost()
	var entries []Entry
	for _, e := range h.directory().All() {
		entries = append(entries, *e)
	}

	for _, tt := range spellings {
		if got := meaning(h.directory(), tt[0]); got != tt[1] {
			t.Errorf("%s: got %q, want %q", tt[0], got, tt[1])
		}
		if got := meaning(New(slices.Clone(entries)), tt[0]); got != tt[1] {
			t.Errorf("%s, from entries: got %q, want %q", tt[0], got, tt[1])
		}
	}
	if _, err := h.directory().One("books/reviews"); err == nil || !strings.Contains(err.Error(), "books/reviews-v1, books/reviews-v2") {
		t.Errorf("one service of an application with two: got %v, want both as candidates", err)
	}
}

// TestSettingsChangeNoMeaning stores a mode under every spelling, as it was typed.
func TestSettingsChangeNoMeaning(t *testing.T) {
	h := mixedHost()
	for _, tt := range spellings {
		h.Named = append(h.Named, service(tt[0]))
	}

	d := h.directory()
	for _, tt := range spellings {
		if got := meaning(d, tt[0]); got != tt[1] && !strings.HasPrefix(tt[1], "unknown") {
			t.Errorf("%s: got %q, want %q as before", tt[0], got, tt[1])
		}
	}
	if !d.IsProject("shop") || !d.Contains("shop", service("default/shop-db")) || d.Contains("shop", service("shop/db")) {
		t.Errorf("the project shop has %v; want its services, and not the names of the modes", Names(d.In("shop")))
	}
}

func TestDisplayNamesAreAccepted(t *testing.T) {
	h := mixedHost()
	h.start("blog/db") // a namespace with the name of a project
	h.start("default/shop.db-1", compose("shop", "db", identity.QualifiedLabel+"=true")...)
	h.Named = []identity.Service{service("default/shop-next")}

	d := h.directory()
	for _, e := range d.All() {
		if got := meaning(d, e.Display); got != e.Service.String() {
			t.Errorf("%s is displayed as %s, which stands for %q", e.Service, e.Display, got)
		}
		if got := DisplayName(d.View(), e.Service); got != e.Display && !e.OnlyNamed {
			t.Errorf("%s: DisplayName is %s, want %s as in the directory", e.Service, got, e.Display)
		}
	}
	for stored, want := range map[string]string{
		"default/shop-db": "shop/db", "default/shop-next": "shop/next", "default/shop.db": "default/shop.db",
		"default/blog-db": "default/blog-db", "prod/pay-api": "prod/pay-api", "world": "world", "192.0.2.0/24": "192.0.2.0/24",
	} {
		if got := d.Display(stored); got != want {
			t.Errorf("%s is displayed as %s, want %s", stored, got, want)
		}
	}
}

func TestFuture(t *testing.T) {
	onlyProjects := newHost()
	onlyProjects.start("default/shop-db-1", compose("shop", "db")...)
	for _, tt := range []struct {
		host       *host
		name, want string
	}{
		{mixedHost(), "shop/next", "default/shop-next"},
		{mixedHost(), "shop/shop-next", "default/shop-next"},
		{mixedHost(), "mail/next", "default/mail_next"},
		{mixedHost(), "books/next", "books/next"},
		{mixedHost(), "new/next", "new/next"},
		{onlyProjects, "new/next", "default/new-next"},
		{onlyProjects, "default/next", "default/next"},
		{newHost(), "new/next", "new/next"},
	} {
		future := tt.host.directory().Future(service(tt.name))
		tt.host.Named = []identity.Service{future}
		if got := meaning(tt.host.directory(), tt.name); future.String() != tt.want || got != tt.want {
			t.Errorf("%s will be %s, and is then found as %q; want %s", tt.name, future, got, tt.want)
		}
	}
}

func TestLifeAndKind(t *testing.T) {
	const name = "shop/x"
	s := service(name)
	deployment := "pod-template-hash=7d9f8b6c5"
	now := time.Now()
	called := func(h *host) { h.Activity.LastCalls[s] = now }
	named := func(h *host) { h.Named = []identity.Service{s} }
	forgotten := func(h *host) { h.Activity.Forgotten = func(identity.Service) bool { return true } }
	deleted := func(h *host) { h.Activity.LacksNamespace = func(string) bool { return true } }
	selected := func(h *host) { h.Activity.HasPolicy = func(*identity.Workload) bool { return true } }
	later := func(h *host) { h.Activity.Now = now.Add(GoneAfter + time.Hour) }
	cronJob := func(h *host) { h.CronJobs = []identity.Workload{{Service: s}} }
	runs := func(labels ...string) func(*host) { return func(h *host) { h.start(name, labels...) } }
	ran := func(labels ...string) func(*host) { return func(h *host) { h.ran(name, labels...) } }

	for _, tt := range []struct {
		name  string
		steps []func(*host)
		want  string
	}{
		{"runs", []func(*host){runs(deployment), forgotten, later}, "running"},
		{"a run of Compose", []func(*host){runs("com.docker.compose.oneoff=True")}, "running job"},
		{"scaled to zero", []func(*host){ran(deployment), called}, "between-runs"},
		{"started by a timer", []func(*host){ran("app=x"), called}, "between-runs job"},
		{"a Job without traffic", []func(*host){ran("job-name=x")}, "between-runs job"},
		{"ended, with a mode", []func(*host){ran(deployment), named}, "between-runs"},
		{"ended, with a policy", []func(*host){ran(deployment), selected}, "between-runs"},
		{"ended without a trace", []func(*host){ran("app=x")}, "gone"},
		{"forgotten", []func(*host){ran("job-name=x"), named, selected, forgotten}, "gone"},
		{"forgotten, and called again", []func(*host){ran(deployment), forgotten, called}, "between-runs"},
		{"its namespace was deleted", []func(*host){ran("job-name=x"), called, deleted}, "gone"},
		{"ended long ago", []func(*host){ran(deployment), called, named, later}, "gone"},
		{"a yearly job", []func(*host){ran("job-name=x"), called, later}, "gone job"},
		{"a yearly CronJob", []func(*host){ran("job-name=x"), cronJob, later}, "between-runs job"},
		{"a new CronJob", []func(*host){cronJob}, "announced job"},
		{"only a mode", []func(*host){named}, "announced"},
	} {
		h := newHost()
		h.Activity = &Activity{Now: now, LastCalls: map[identity.Service]time.Time{}}
		for _, step := range tt.steps {
			step(h)
		}

		d := h.directory()
		e := d.Lookup(s)
		got := string(e.Life)
		if e.Job {
			got += " job"
		}
		if members := d.Workloads(s); got != tt.want || len(members) != 1 || members[0].Service != s {
			t.Errorf("%s: got %s with the workloads %v; want %s with one", tt.name, got, members, tt.want)
		}
	}
}

func TestResolvers(t *testing.T) {
	h := newHost()
	h.start("default/dns")
	h.start("default/other")
	addr := h.Index.View().Find("default", "dns").Addrs[0]
	h.Upsert(identity.Workload{
		ID: "user", Namespace: "default", Name: "user", Service: service("default/user"), Local: true, Source: identity.SourceCNI,
		Resolvers: []netip.Addr{addr},
	})

	h.start("default/queried")
	h.Queried = []identity.Service{service("default/queried")}
	h.Upsert(identity.Workload{
		ID: "published", Namespace: "default", Name: "published", Service: service("default/published"), Local: true, Source: identity.SourceCNI,
		HostPorts: []identity.HostPort{{Protocol: identity.UDP, Port: 53, Target: 5353}},
	})

	for _, e := range h.directory().All() {
		if want := e.Service.Name != "other" && e.Service.Name != "user"; e.Resolver != want {
			t.Errorf("%s: Resolver is %t, want %t", e.Service, e.Resolver, want)
		}
	}
}

// BenchmarkFind measures one request on a host with 5,000 services.
func BenchmarkFind(b *testing.B) {
	h := newHost()
	for i := range 5000 {
		project, name := fmt.Sprint("p", i/50), fmt.Sprint("s", i%50)
		h.start("default/"+project+"-"+name+"-1", compose(project, name)...)
	}
	for _, name := range []string{"default/p99-s49", "p99/s49"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := h.directory().Find(name); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
