package patch

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func addrs(texts ...string) (out []netip.Addr) {
	for _, text := range texts {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

// cluster has web, db and cache, an ended job without labels, and three Services: for db, an outside host and the API.
func cluster() *identity.View {
	ix := identity.NewIndex("n1")
	ix.SetNode(addrs("192.0.2.1"))
	for i, app := range []string{"web", "db", "cache"} {
		ix.Upsert(identity.Workload{
			ID: app, Namespace: "shop", Name: app + "-1", Source: identity.SourceInventory,
			Labels: identity.Labels{"app": app, "tier": []string{"front", "back", "back"}[i]},
			Addrs:  addrs(fmt.Sprint("10.0.0.", i+2), fmt.Sprint("fd00::", i+2)),
			Ports:  []identity.ContainerPort{{Name: "sql", Protocol: identity.TCP, Port: 5432}},
		})
	}
	ix.Upsert(identity.Workload{ID: "job", Namespace: "shop", Name: "backup-29800980-x7k2p", Source: identity.SourceInventory,
		Labels: identity.Labels{"job-name": "backup-29800980", "controller-uid": "0b5c7a52-91de-4c3f-8e6a-000000000001"}})

	port := func(port, target uint16) []identity.ServicePort {
		return []identity.ServicePort{{Protocol: identity.TCP, Port: port, Target: target}}
	}
	endpoint := func(addr string, port uint16) []identity.Endpoint {
		return []identity.Endpoint{{Addr: addrs(addr)[0], Protocol: identity.TCP, Port: port}}
	}
	ix.SetServices([]identity.KubeService{
		{Namespace: "default", Name: "kubernetes", Addrs: addrs("10.96.0.1"), Ports: port(443, 6443), Endpoints: endpoint("198.51.100.6", 6443)},
		{Namespace: "shop", Name: "db", Addrs: addrs("10.96.0.2"), Ports: port(80, 5432), Selector: identity.Labels{"app": "db"}},
		{Namespace: "shop", Name: "legacy", Addrs: addrs("10.96.0.3"), Ports: port(80, 1521), Endpoints: endpoint("198.51.100.7", 1521)},
	})
	return ix.View()
}

func native(name, spec string) string {
	return "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: " + name + ", namespace: shop}\nspec: {" + spec + "}\n"
}

func portable(name, spec string) string {
	return strings.Replace(native(name, spec), "bulkhead.dev/v1alpha1\nkind: ", "networking.k8s.io/v1\nkind: Network", 1)
}

func sourceOf(t testing.TB, view *identity.View, documents ...string) Source {
	set := modeltest.Set(t, documents...)
	byRef := map[state.PolicyRef]state.Policy{}
	for _, p := range slices.Concat(set.Policies(), set.Shadows()) {
		byRef[state.PolicyRefOf(p)] = state.Policy{Policy: *p, From: state.SourceAPI}
	}
	policies, err := state.NewPolicies(byRef, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	modes := state.NewModes(state.Config{Default: policy.Enforce}, nil)
	return Source{State: &state.State{View: view, Policies: policies, Modes: modes}, Now: time.Now()}
}

// request parses intents such as "allow shop/web shop/db 5432", separated by commas.
func request(t testing.TB, intents string) (r api.PatchRequest) {
	for intent := range strings.SplitSeq(intents, ",") {
		var word string
		var c api.Call
		if _, err := fmt.Sscan(strings.Replace(intent, "..", " ", 1)+" 0", &word, &c.Client, &c.Server, &c.Port, &c.EndPort); err != nil {
			t.Fatal(err)
		}
		r.Deny = word == "deny"
		r.Calls = append(r.Calls, c)
	}
	return r
}

// summary returns the edited policies, the effect and the obstacles of a request in one line, and then all texts.
func summary(s Source, r api.PatchRequest) (line, texts string) {
	b, err := New(s, &r)
	if err != nil {
		return err.Error(), ""
	}
	p, err := b.Finish()
	if err != nil {
		return err.Error(), ""
	}

	var parts []string
	for _, e := range p.Edits {
		parts = append(parts, e.Name)
		texts += e.After
	}
	for _, c := range p.Effect.Changes {
		sign := map[bool]string{true: "+", false: "-"}[c.Gains != ""]
		parts = append(parts, fmt.Sprint(c.Service, " ", sign, c.Gains, c.Loses, " ", c.Peer))
	}
	return strings.Join(append(parts, p.Obstacles...), "; "), texts
}

const (
	db      = "podSelector: {matchLabels: {app: db}}"
	web     = "podSelector: {matchLabels: {app: web}}"
	fromWeb = "from: [{" + web + "}]"
	sql     = "ports: [{port: 5432}]"
)

func TestIntents(t *testing.T) {
	const (
		allow  = "allow shop/web shop/db 5432"
		deny   = "deny shop/web shop/db 5432"
		opens  = "; shop/db +TCP/5432 shop/web"
		closes = "; shop/db -TCP/5432 shop/web"
	)
	closedWeb := native("p", web+", policyTypes: [Egress]")

	for _, c := range []struct{ name, policies, intent, want, wantText string }{
		{"an own policy", portable("p", db), allow, "web-allowed; p" + opens, ""},
		{"the same call twice", portable("p", db), allow + "," + allow, "web-allowed; p" + opens, "ingress:\n  - {" + fromWeb + ", ports: [{protocol: TCP, port: 5432}]}\n"},
		{"a policy for every pod", portable("p", "podSelector: {}"), allow, "web-allowed; db-allowed" + opens, "isolate: false\n  " + db},
		{"a shared policy", portable("p", "podSelector: {matchLabels: {tier: back}}"), allow, "web-allowed; db-allowed" + opens, ""},
		{"a label that others may get", portable("p", "podSelector: {matchLabels: {tier: front}}"), "allow shop/db shop/web 80",
			"db-allowed; web-allowed; shop/web +TCP/80 shop/db", ""},
		{"a shadow", native("p", db+", mode: shadow"), allow, "web-allowed; db-allowed", ""},
		{"an expired rule", native("p", db+", ingress: [{"+fromWeb+", "+sql+", expires: 2024-01-01}]"), allow, "web-allowed; p" + opens, ""},
		{"a job without labels", portable("p", db), "allow shop/backup shop/db 5432",
			"backup-allowed; db-from-backup; shop/db +TCP/5432 shop/backup", "from: [{podSelector: {matchLabels: {bulkhead.dev/service: backup}}}]"},
		{"the port of a Service", portable("p", db), "allow shop/web shop/db 80", "web-allowed; p" + opens, ""},
		{"the API server", closedWeb, "allow shop/web 10.96.0.1 443", "p; shop/web +TCP/6443 kube-apiserver", "apiServer: true"},
		{"an outside endpoint", closedWeb, "allow shop/web shop/legacy 80", "p; shop/web +TCP/1521 198.51.100.7", "name: legacy"},
		{"the node", closedWeb, "allow shop/web 192.0.2.1 22", "p; shop/web +TCP/22 node", "network: node"},
		{"a blocklist stays", native("p", db+", policyTypes: [Ingress], ingress: [{action: Deny, from: [{ipBlock: {cidr: 203.0.113.0/24}}]}]"),
			"allow world shop/db 465", "p; shop/db +TCP/465 kube-apiserver; shop/db +TCP/465 world", ""},
		{"a Deny rule", native("p", db+", ingress: [{action: Deny}]"), allow,
			"shop/web → shop/db TCP/5432: rule shop/p ingress[0] (random.yaml:4:57) denies it; edit that rule", ""},
		{"a typo", closedWeb, "allow shop/web shop/cahce 1", "service shop/cahce is not known, so nothing was changed; did you mean shop/cache?", ""},
		{"a service that has not started", closedWeb, "allow shop/debugger shop/db 1",
			"service shop/debugger is not known, so nothing was changed; list services with: bulkhead mode; if it has not started yet, add --future", ""},
		{"an internal name", closedWeb, "allow shop/web db.shop.svc 80", "db.shop.svc is a name inside the cluster; did you mean shop/db?", ""},

		{"a named port", portable("p", db+", ingress: [{"+fromWeb+", ports: [{port: sql}]}]"), deny, "p" + closes, ""},
		{"one of several values", portable("p", db+", ingress: [{from: [{podSelector: {matchExpressions: "+
			"[{key: app, operator: In, values: [web, cache]}]}}], "+sql+"}]"), deny, "p" + closes, "app: cache"},
		{"a wide rule with precedence", native("p", db+", priority: 7, ingress: [{}]"), deny, "deny-db-from-web" + closes, "priority: 7"},
		{"a block with an allowed pod", portable("p", db+", ingress: [{"+fromWeb+"}]"), "deny 10.0.0.0/24 shop/db 5432",
			"deny-db-from-10-0-0-0-24; 10.0.0.0/24 → shop/db TCP/5432: a CIDR stands only for outside addresses, so the call stays allowed for shop/web; " +
				"deny each service by name", ""},
		{"a block with denied pods", portable("p", db), "deny 10.0.0.0/24 shop/db 5432", "deny-db-from-10-0-0-0-24", ""},
		{"a block of one pod", portable("p", db), "allow 10.0.0.2/32 shop/db 5432", "web-allowed; p" + opens, fromWeb},
		{"no isolation", "", deny, "deny-web-to-db; shop/web -TCP/5432 shop/db", ""},
	} {
		got, texts := summary(sourceOf(t, cluster(), c.policies), request(t, c.intent))
		if got != c.want || !strings.Contains(texts, c.wantText) {
			t.Errorf("%s:\ngot  %s\n%s\nwant %s\n%s", c.name, got, texts, c.want, c.wantText)
		}
	}
}

func TestPermanentAllowsShareAPolicy(t *testing.T) {
	source := sourceOf(t, cluster(), native("closed", "podSelector: {}, policyTypes: [Ingress, Egress]"))
	const byPeer = "web-to-db; db-from-web; web-to-192-0-2-9"
	for _, c := range []struct {
		until  time.Time
		folder *api.Folder
		want   string
	}{{want: "web-allowed; db-allowed"}, {until: time.Now().Add(time.Hour), want: byPeer}, {folder: &api.Folder{}, want: byPeer}} {
		r := request(t, "allow shop/web shop/db 5432,allow shop/web 192.0.2.9 443")
		r.Until, r.Folder = c.until, c.folder
		if got, _ := summary(source, r); !strings.HasPrefix(got, c.want+"; shop/") {
			t.Errorf("got %s, want the policies %s", got, c.want)
		}
	}
}

func TestAllowCronJobBeforeItsFirstRun(t *testing.T) {
	source := sourceOf(t, cluster(), native("p", db))
	cronJobs := []identity.Workload{{
		Namespace: "shop", Name: "report", Labels: identity.Labels{"app": "report"},
		Service: identity.Service{Namespace: "shop", Name: "report"},
	}}
	source.Services = directory.Of(directory.Snapshot{View: source.State.View, CronJobs: cronJobs})

	got, texts := summary(source, request(t, "allow shop/report shop/db 5432"))
	if !strings.HasPrefix(got, "report-allowed; p; shop/db +TCP/5432 ") || !strings.Contains(texts, "from: [{podSelector: {matchLabels: {app: report}}}]") {
		t.Errorf("got %s\n%s\nwant a rule for the job in p", got, texts)
	}
}

func TestAllowLiftsDeny(t *testing.T) {
	_, blocking := summary(sourceOf(t, cluster()), request(t, "deny shop/web shop/db 5432"))
	got, texts := summary(sourceOf(t, cluster(), blocking), request(t, "allow shop/web shop/db 5432"))
	if want := "deny-web-to-db; web-allowed; db-allowed; shop/web +TCP/5432 shop/db"; got != want || strings.Contains(texts, "deny-web-to-db") {
		t.Errorf("got %s\n%s\nwant %s, and the policy deleted", got, texts, want)
	}
}

func TestOnlyTheSameRangeLiftsDeny(t *testing.T) {
	for _, c := range []struct {
		denied, allowed string
		lifted          bool
	}{
		{"198.51.100.128/25", "world", false},
		{"198.51.100.200", "198.51.100.128/25", false},
		{"198.51.100.128/25", "198.51.100.128/25", true},
		{"world", "world", true},
	} {
		_, blocking := summary(sourceOf(t, cluster()), request(t, "deny "+c.denied+" shop/db 443"))
		got, _ := summary(sourceOf(t, cluster(), blocking), request(t, "allow "+c.allowed+" shop/db 443"))
		if lifted := strings.Contains(got, "+TCP/443 "+c.denied); lifted != c.lifted || (!lifted && strings.Contains(got, ";")) {
			t.Errorf("deny %s, allow %s: got %q, want lifted %v", c.denied, c.allowed, got, c.lifted)
		}
	}
}

func TestRemedyForEarlierDeny(t *testing.T) {
	for _, c := range []struct{ deny, allow, want string }{
		{"deny shop/web shop/db 5432,deny shop/web shop/db 22", "allow shop/web shop/db 5432",
			"to unblock it permanently: bulkhead allow shop/web shop/db TCP/5432"},
		{"deny 203.0.113.0/24 shop/db 22", "allow 203.0.113.9 shop/db 22", "edit that policy"},
	} {
		_, blocking := summary(sourceOf(t, cluster()), request(t, c.deny))
		r := request(t, c.allow)
		r.Until = time.Now().Add(time.Hour)
		if got, texts := summary(sourceOf(t, cluster(), blocking), r); !strings.HasSuffix(got, c.want) || texts != "" {
			t.Errorf("%s: got %s\n%s\nwant no edit, and %q", c.allow, got, texts, c.want)
		}
	}
}

func TestAllowNamesPodsInBlock(t *testing.T) {
	r := request(t, "allow 10.0.0.0/30 shop/db 5432")
	b, err := New(sourceOf(t, cluster(), portable("p", db)), &r)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"10.0.0.0/30 stands only for outside addresses, so nothing changes for shop/web"}
	if !slices.Equal(b.Patch.Notes, want) || len(b.Patch.Obstacles) > 0 {
		t.Errorf("got %+v, want only the notes %q", b.Patch, want)
	}
}

func TestRevisionAppliesToOneService(t *testing.T) {
	name := api.PolicyName{Kind: policy.KindNetworkPolicy, Namespace: "shop", Name: "p"}
	for _, selector := range []string{"{matchExpressions: [{key: app, operator: In, values: [cache, db]}]}", "{matchLabels: {tier: back}}"} {
		spec := "podSelector: " + selector + ", ingress: [{" + fromWeb + ", ports: [{port: %d}]}]"
		edit := api.PolicyText{PolicyName: name, Before: portable("p", fmt.Sprintf(spec, 1)), After: portable("p", fmt.Sprintf(spec, 2))}
		r := api.PatchRequest{Revisions: []api.Revision{{Service: "shop/db", PolicyText: edit}}}
		if got, texts := summary(sourceOf(t, cluster(), edit.Before), r); got != "db; p; shop/db +TCP/2TCP/1 shop/web" {
			t.Errorf("%s: got %s\n%s\nwant that only db changes", selector, got, texts)
		}
	}
}

// BenchmarkAllow writes and checks one call, among services that each have a policy with three clients and three servers.
func BenchmarkAllow(b *testing.B) {
	for _, size := range []int{1000, 5000} {
		ix := identity.NewIndex("")
		var documents []string
		for i := range size {
			name := fmt.Sprint("s", i)
			ix.Upsert(identity.Workload{
				ID: name, Namespace: "shop", Name: name, Service: identity.Service{Namespace: "shop", Name: name},
				Labels: identity.Labels{"app": name}, Addrs: addrs(fmt.Sprint("10.1.", i/250, ".", 1+i%250)), Source: identity.SourceKube,
			})
			peers := func(step int) (list string) {
				for k := 1; k <= 3; k++ {
					list += fmt.Sprintf("{podSelector: {matchLabels: {app: s%d}}},", (size+i+k*step)%size)
				}
				return "[" + list + "], " + sql
			}
			documents = append(documents, native(name, fmt.Sprintf(
				"podSelector: {matchLabels: {app: %s}}, ingress: [{from: %s}], egress: [{to: %s}]", name, peers(-1), peers(1))))
		}
		s := sourceOf(b, ix.View(), documents...)

		b.Run(fmt.Sprint(size), func(b *testing.B) {
			const want = "s1; s500; shop/s1 +TCP/80 shop/s500; shop/s500 +TCP/80 shop/s1"
			start := cpuTime(b)
			for b.Loop() {
				if got, _ := summary(s, request(b, "allow shop/s1 shop/s500 80")); got != want {
					b.Fatalf("got %s, want %s", got, want)
				}
			}
			b.ReportMetric((cpuTime(b)-start).Seconds()/float64(b.N), "cpu-s/op")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func TestDenyNameBeforeIsolation(t *testing.T) {
	edge := flow.Edge{Key: flow.Key{
		Client:   flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "web"}},
		Server:   flow.End{Kind: identity.World, Name: "ads.example"},
		Protocol: identity.TCP,
		Port:     443,
	}}
	for _, c := range []struct {
		name                 string
		recorded             []flow.Edge
		mode                 policy.Mode
		decisions, obstacles int
	}{
		{"a recorded call", []flow.Edge{edge}, policy.Learn, 1, 0},
		{"its client is enforced, and open", []flow.Edge{edge}, policy.Enforce, 1, 1},
		{"nothing to refuse", nil, policy.Learn, 0, 1},
	} {
		source, r := sourceOf(t, cluster()), request(t, "deny shop/web ads.example 443")
		source.Edges, source.State.Modes = c.recorded, state.NewModes(state.Config{Default: c.mode}, nil)
		b, err := New(source, &r)
		if err != nil {
			t.Fatal(err)
		}

		p, err := b.Finish()
		if err != nil || len(p.Edits) > 0 || len(p.Edges) != c.decisions || len(p.Obstacles) != c.obstacles {
			t.Errorf("%s: got %+v, %v; want %d decisions and %d obstacles", c.name, p, err, c.decisions, c.obstacles)
		}
	}
}

func TestNarrowingOpensOnlyWhatItStates(t *testing.T) {
	const refused = "would also open the ingress of shop/db"
	rules := func(list string) string { return native("p", db+", ingress: ["+list+"]") }
	narrow := rules("{" + fromWeb + ", " + sql + "}")
	for name, tt := range map[string]struct{ before, after, want string }{
		"removed rule":   {narrow, rules(""), "p; shop/db -TCP/5432 shop/web"},
		"added rule":     {rules(""), narrow, "p; shop/db +TCP/5432 shop/web"},
		"lost isolation": {narrow, "", refused},
		"lost Deny rule": {rules("{action: Deny, " + fromWeb + "}, {" + sql + "}"), rules("{" + sql + "}"), refused},
	} {
		edit := api.PolicyText{Before: tt.before, After: tt.after}
		edit.PolicyName = api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: "p"}
		got, _ := summary(sourceOf(t, cluster(), tt.before), api.PatchRequest{Revisions: []api.Revision{{PolicyText: edit}}})
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestOpenEndGetsItsRule(t *testing.T) {
	for intent, want := range map[string]string{
		"allow shop/web shop/db 5432":       "web-allowed; db-allowed",
		"allow shop/web shop/db 8000..8100": "web-allowed; db-allowed",
		"allow shop/web a.example 443":      "web-allowed",
		"allow world shop/web 80":           "web-allowed",
	} {
		got, texts := summary(sourceOf(t, cluster()), request(t, intent))
		if got != want {
			t.Errorf("%s: got %q, want %q", intent, got, want)
		}

		written := strings.ReplaceAll(texts, "apiVersion:", "---\napiVersion:")
		if again, _ := summary(sourceOf(t, cluster(), written), request(t, intent)); again != "" {
			t.Errorf("%s again: got %q, want no edit", intent, again)
		}
	}
}

func TestDenyWithdrawsTheAnswerOfItsRule(t *testing.T) {
	const (
		published = "published:db:TCP/443=outside"
		hosts     = "hosts:db:TCP/443=*.pay.example"
		document  = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata:
  name: db
  namespace: shop
  annotations:
    bulkhead.dev/answers: ` + hosts + " " + published + `
    bulkhead.dev/reasons: wider/hosts egress TCP/443 dnsName:*.pay.example
spec:
  ` + db + `
  ingress: [{from: [{network: world}, {` + web + `}], ports: [{port: 443}, {port: 81}]}]
  egress: [{to: [{dnsName: "*.pay.example"}, {dnsName: mail.example}], ports: [{port: 443}]}]
`
	)
	for intent, want := range map[string][]string{
		"deny world shop/db 443":         {hosts},
		"deny shop/db *.pay.example 443": {published},
		"deny world shop/db 81":          {hosts, published},
		"deny shop/web shop/db 443":      {hosts, published},
		"deny shop/db mail.example 443":  {hosts, published},
	} {
		line, texts := summary(sourceOf(t, cluster(), document), request(t, intent))
		got := slices.DeleteFunc([]string{hosts, published}, func(answer string) bool { return !strings.Contains(texts, answer) })
		if !slices.Equal(got, want) {
			t.Errorf("%s: %s: got the answers %v, want %v", intent, line, got, want)
		}
	}
}
