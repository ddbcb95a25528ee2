package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/query"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// liveBackend serves the API from the real components of a node that has no kernel.
type liveBackend struct {
	*query.Service
	unused
	node        *node.Node
	noDirectory atomic.Bool
}

// unused supplies the methods that no test calls.
type unused struct{ server.Backend }

func (b *liveBackend) Services(ctx context.Context, namespace string) ([]api.Service, error) {
	if b.noDirectory.Load() {
		return nil, nil
	}
	return b.Service.Services(ctx, namespace)
}

func (b *liveBackend) Generate(ctx context.Context, namespace, service, format string) (string, error) {
	return b.Service.Generate(ctx, api.GenerateRequest{Namespace: namespace, Service: service, Format: format})
}

func (b *liveBackend) Alerts(ctx context.Context, kind string, limit int) ([]json.RawMessage, error) {
	return b.node.Alerting.Alerts(ctx, kind, limit)
}

func (b *liveBackend) History(ctx context.Context, limit int) ([]api.Generation, error) {
	return b.node.Desired.PolicyHistory(ctx, limit)
}

func (b *liveBackend) Generation(ctx context.Context, n uint64) (api.Generation, error) {
	return b.node.Desired.Generation(ctx, n)
}

func (b *liveBackend) ClusterForce(ctx context.Context) (api.ClusterForce, error) {
	return b.node.Cluster.ClusterForce(ctx)
}

func (b *liveBackend) Learning(ctx context.Context) (api.Learning, error) {
	return b.node.Observer.Learning(ctx)
}

func (b *liveBackend) Decide(ctx context.Context, r api.ReviewRequest) (api.Review, error) {
	return b.node.Observer.Decide(ctx, r)
}

func (b *liveBackend) ExportEdges(ctx context.Context) (string, error) {
	return b.node.Observer.ExportEdges(ctx)
}

func (b *liveBackend) ImportEdges(ctx context.Context, r api.ImportRequest) (api.ImportResult, error) {
	return b.node.Observer.ImportEdges(ctx, r)
}

func (b *liveBackend) ForgetEdges(ctx context.Context, r api.ForgetRequest) (api.ForgetResult, error) {
	return b.node.Observer.ForgetEdges(ctx, r)
}

// liveHost is a daemon with the services of Compose projects or of Kubernetes namespaces.
type liveHost struct {
	*liveBackend
	t       testing.TB
	dir     string
	compose bool
	addrs   map[string]netip.Addr // by SCOPE/NAME, where SCOPE is a project or a namespace
	fronts  []identity.KubeService
}

func newLiveHost(t testing.TB, compose bool) *liveHost {
	h := &liveHost{t: t, dir: t.TempDir(), compose: compose, addrs: map[string]netip.Addr{}}
	n := nodetest.Open(t, h.dir, time.Now)
	h.liveBackend = &liveBackend{Service: n.Query, node: n}
	s, err := server.Open(server.Config{Socket: filepath.Join(h.dir, "s")}, h.liveBackend)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	nodetest.Run(t, func(ctx context.Context) { _ = s.Run(ctx) })
	return h
}

// stored returns the stored name of SCOPE/NAME.
func (h *liveHost) stored(name string) string {
	if h.compose {
		return "default/" + strings.Replace(name, "/", "-", 1)
	}
	return name
}

// start starts the only workload of SCOPE/NAME.
func (h *liveHost) start(name string) {
	scope, short, _ := strings.Cut(name, "/")
	s, _ := identity.ParseService(h.stored(name))
	n := len(h.addrs) + 2
	h.addrs[name] = netip.AddrFrom4([4]byte{10, 88, byte(n >> 8), byte(n)})
	w := identity.Workload{
		ID: name, Namespace: s.Namespace, Name: s.Name + "-1", Service: s, Addrs: []netip.Addr{h.addrs[name]},
		Labels: identity.Labels{"com.docker.compose.project": scope, "com.docker.compose.service": short},
		Local:  true, Source: identity.SourceCNI, Since: time.Now().Add(-time.Hour),
	}
	if !h.compose {
		w.Labels = identity.Labels{"app": short + "-app", "controller-revision-hash": "7d9f8b6c5"}
		h.fronts = append(h.fronts, identity.KubeService{Namespace: scope, Name: short + "-front", Selector: identity.Labels{"app": short + "-app"}})
	}
	h.node.Index.Upsert(w)
}

// call records a connection to port 80, or with the event Usage its later traffic.
func (h *liveHost) call(event flow.Event, client, server string) {
	h.node.Observer.HandleRecord(server, flow.Record{
		Time: time.Now(), Event: event, Direction: policy.Ingress, Verdict: policy.Allow, Count: 1,
		Client: h.addrs[client], Server: h.addrs[server], Protocol: identity.TCP, Port: 80,
	})
}

func (h *liveHost) stop(name string) { h.node.Index.Withdraw(name, identity.SourceCNI) }

// run runs a command line, and returns its exit code and all of its output.
func (h *liveHost) run(line string) (int, string) {
	var out bytes.Buffer
	args := append(strings.Fields(strings.ReplaceAll(line, "DIR", h.dir)), "--socket", filepath.Join(h.dir, "s"))
	code := run(h.t.Context(), args, strings.NewReader(""), &out, &out)
	return code, out.String()
}

func (h *liveHost) must(line string) string {
	h.t.Helper()
	code, out := h.run(line)
	if code != 0 {
		h.t.Fatalf("%s: exit code %d, want 0\n%s", line, code, out)
	}
	return out
}

func (h *liveHost) write(name, text string) {
	if err := os.WriteFile(filepath.Join(h.dir, name), []byte(text), 0o644); err != nil {
		h.t.Fatal(err)
	}
}

// isolate applies a policy that lets only the given clients call a service, and returns its text.
func (h *liveHost) isolate(name, flags string, clients ...string) string {
	selector := func(name string) string {
		s, _ := identity.ParseService(h.stored(name))
		return fmt.Sprintf("podSelector: {matchLabels: {%s: %s}}", identity.ServiceLabel, s.Name)
	}
	var rules []string
	for _, client := range clients {
		rules = append(rules, "{from: [{"+selector(client)+"}], ports: [{port: 80}]}")
	}
	s, _ := identity.ParseService(h.stored(name))
	text := fmt.Sprintf("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {namespace: %s, name: %s}, "+
		"spec: {%s, policyTypes: [Ingress], ingress: [%s]}}\n", s.Namespace, s.Name, selector(name), strings.Join(rules, ", "))
	h.write("policy.yaml", text)
	h.must("policy apply -f DIR/policy.yaml --yes " + flags)
	return text
}

// The services of shop are named after their states. All but the announced one have called shop/hub.
const running, between, announced, gone = "running", "between", "announced", "gone"

var states = []string{running, between, announced, gone}

func hostInAllStates(t *testing.T, compose bool) *liveHost {
	h := newLiveHost(t, compose)
	for _, name := range []string{"shop/hub", "shop/" + running, "shop/" + between, "shop/" + gone, "blog/hub"} {
		h.start(name)
	}
	h.node.Index.SetServices(h.fronts)
	for _, state := range []string{running, between, gone} {
		h.call(flow.NewConnection, "shop/"+state, "shop/hub")
	}
	h.must("mode shop/" + announced + " alert")
	for _, state := range states {
		h.isolate("shop/"+state, "")
		h.isolate("shop/"+state, "--shadow", "shop/hub")
	}
	h.isolate("shop/hub", "", "shop/"+running, "shop/"+between, "shop/"+gone)

	h.stop("shop/" + between)
	h.stop("shop/" + gone)
	h.must("flows forget shop/" + gone + " --yes")
	h.write("workloads.json", h.must("workloads -o json"))
	return h
}

// spellings returns the names of the service in a state, each followed by the flags that it needs.
func (h *liveHost) spellings(state string) (out [][2]string) {
	add := func(flags string, names ...string) {
		for _, name := range names {
			out = append(out, [2]string{strings.ReplaceAll(name, "*", state), flags})
		}
	}
	add("", "shop/*")
	add("-n shop", "*")
	switch {
	case h.compose:
		add("", "default/shop-*", "shop/shop-*", "shop-*")
		if state == running {
			add("", "default/shop-*-1", "shop/shop-*-1", "shop-*-1")
		}
	case state != announced:
		add("", "shop/*-app", "shop/*-front")
		if state == running {
			add("", "shop/*-1")
		}
	}
	return out
}

// serviceUses has every argument and flag that takes a service, which stands at NAME. None changes a policy or a mode.
var serviceUses = []struct {
	line   string
	fails  []string // the states in which it fails
	future bool     // it accepts a service that is not known yet
	warns  bool     // it accepts such a service with a warning
	quiet  bool     // its error for an unknown name has no candidates, because that may also be another peer
}{
	{line: "explain NAME shop/hub 80"},
	{line: "explain shop/hub NAME 81"},
	{line: "explain NAME example.com lookup"},
	{line: "allow NAME shop/hub 81 --dry-run"},
	{line: "allow shop/hub NAME 81 --dry-run"},
	{line: "deny NAME shop/hub 80 --dry-run"},
	{line: "exposure NAME", fails: []string{gone}},
	{line: "trace NAME shop/hub 80", fails: states}, // it needs a kernel
	{line: "mode NAME"},
	{line: "mode NAME enforce --dry-run", future: true},
	{line: "quarantine NAME --dry-run"},
	{line: "protect NAME --dry-run", fails: []string{announced, gone}},
	{line: "protect shop/hub --accept traffic:NAME --dry-run", warns: true},
	{line: "protect shop/hub --answer wide:NAME=keep --dry-run", future: true},
	{line: "protect --trial 1m NAME --dry-run", future: true},
	{line: "alerts --service NAME", warns: true},
	{line: "alerts ack --all --service NAME", warns: true},
	{line: "alerts allow 000000 NAME", fails: states, quiet: true}, // there is no such alert
	{line: "alerts block 000000 NAME", fails: states, quiet: true},
	{line: "flows --service NAME", warns: true},
	{line: "flows forget NAME", fails: []string{announced, gone}},
	{line: "review --service NAME", warns: true},
	{line: "review accept NAME shop/hub 81", fails: states, quiet: true}, // there is no such call
	{line: "review refuse NAME shop/hub 81", fails: states, quiet: true},
	{line: "top --service NAME --interval 1ms", warns: true},
	{line: "workloads --service NAME", warns: true},
	{line: "policy generate --service NAME", warns: true},
	{line: "policy generate --service shop/hub --answer wide:NAME=keep", future: true},
	{line: "policy get NAME"},
	{line: "policy shadow NAME"},
	{line: "policy promote NAME --now --dry-run"},
	{line: "policy delete NAME --dry-run"},
	{line: "policy simulate -f DIR/release.yaml --answer scraper:NAME=all", future: true},
	{line: "policy explain NAME shop/hub TCP/80 -f DIR/policy.yaml -f DIR/workloads.json", fails: states[1:]},
	{line: "exposure NAME -f DIR/policy.yaml -f DIR/workloads.json", fails: states[1:]},
}

func TestEverySpellingInEveryState(t *testing.T) {
	for platform, compose := range map[string]bool{"Compose": true, "Kubernetes": false} {
		t.Run(platform, func(t *testing.T) {
			t.Parallel()
			h := hostInAllStates(t, compose)
			h.write("release.yaml", "{apiVersion: v1, kind: Pod, metadata: {namespace: new, name: new}, spec: {containers: [{name: a, image: a}]}}")
			for _, use := range serviceUses {
				for _, state := range states {
					h.trySpellings(t, use.line, state, slices.Contains(use.fails, state))
				}

				line := strings.ReplaceAll(use.line, "NAME", "shop/runing")
				code, out := h.run(line)
				if !use.future && (isFailure(code) == use.warns || !(use.quiet || strings.Contains(out, "shop/running"))) {
					t.Errorf("%s: exit code %d; want failure: %t, and the suggestion shop/running\n%s", line, code, !use.warns, out)
				}
			}
		})
	}
}

func isFailure(code int) bool { return code == cli.ExitError || code == 2 }

// trySpellings compares the result of each spelling with that of the stored name.
func (h *liveHost) trySpellings(t *testing.T, line, state string, fails bool) {
	stored := h.stored("shop/" + state)
	namesIt := regexp.MustCompile(stored + `(-app|-1)?([^-]|$)`) // or its application, which can have a mode, or its workload
	wantCode, want := h.run(strings.ReplaceAll(line, "NAME", stored) + " -o json")
	if isFailure(wantCode) != fails {
		t.Errorf("%s, for %s: exit code %d; want failure: %t\n%s", line, stored, wantCode, fails, want)
		return
	}

	for _, s := range h.spellings(state) {
		given := strings.ReplaceAll(line, "NAME", s[0]) + " -o json " + s[1]
		code, out := h.run(given)
		if code != wantCode || (!fails && namesIt.MatchString(want) && !namesIt.MatchString(out)) {
			t.Errorf("%s: exit code %d\n%s\nwant %d and the result for %s\n%s", given, code, out, wantCode, stored, want)
		}
	}
}

// TestEveryUseOfAServiceIsListed finds the arguments and flags that take a service in the definitions of the commands.
func TestEveryUseOfAServiceIsListed(t *testing.T) {
	argument := regexp.MustCompile(`SERVICE|CLIENT|SERVER|\bNAME\b`)
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		var wanted []string
		if argument.MatchString(cmd.Use) {
			wanted = append(wanted, " NAME")
		}
		for _, flag := range []string{"service", "accept", "answer", "trial"} {
			if cmd.Flags().Lookup(flag) != nil {
				wanted = append(wanted, " --"+flag+" ")
			}
		}

		for _, part := range wanted {
			listed := false
			for _, use := range serviceUses {
				found, _, _ := cmd.Root().Find(strings.Fields(use.line))
				listed = listed || (found == cmd && strings.Contains(use.line, part))
			}
			if !listed {
				t.Errorf("%s takes a service (%s); add it to serviceUses", cmd.CommandPath(), strings.TrimSpace(part))
			}
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit((&app{cli.NewEnv(nil, nil, nil)}).root())
}

// expect runs a command line, and checks its exit code and output. A pattern that begins with "!" must not match.
func (h *liveHost) expect(line string, wantCode int, patterns ...string) {
	h.t.Helper()
	code, out := h.run(line)
	if code != wantCode {
		h.t.Errorf("%s: exit code %d, want %d\n%s", line, code, wantCode, out)
	}
	for _, pattern := range patterns {
		text, absent := strings.CutPrefix(pattern, "!")
		if regexp.MustCompile("(?m)"+text).MatchString(out) == absent {
			h.t.Errorf("%s: the output does not fit %q\n%s", line, pattern, out)
		}
	}
}

func TestGoneServices(t *testing.T) {
	h := hostInAllStates(t, true)
	h.start("shop/once")
	h.node.Index.View()
	h.stop("shop/once")
	h.must("mode shop/gone alert")

	h.expect("exposure -A --details", 0, "^shop/between ", "!^shop/(gone|once|announced)", `\(12 without any policy\)`)
	h.expect("exposure shop/hub", 0, "^Allowed, but never used: calls from shop/gone", "!calls from shop/between")
	h.expect("exposure shop/hub --details", 0, `^unused +from shop/gone`, `^used +from shop/between`)
	h.expect("explain default/shop-between default/shop-hub 80", 0, "^shop/between → shop/hub ")
	h.expect("explain default/shop-announced default/shop-hub 81", 0, "^shop/announced → shop/hub ")
	h.expect("mode", 0, "^shop/gone ", "!once")
	h.expect("mode shop/once -o json", 0, `"life": "gone"`)
	h.expect("graph", 0, "^shop/between ", "!gone|once")
	h.expect("protect -n shop --dry-run --details", cli.ExitNotYet, "^shop/between ", "!^shop/(gone|once)")

	h.start("shop/gone")
	h.expect("exposure -A", 0, "^shop/gone ")
}

func TestForgottenCallsOfARunningServiceReappear(t *testing.T) {
	h := hostInAllStates(t, true)
	h.must("flows forget shop/running --yes")
	h.expect("graph", 0, "!^shop/running ")
	h.call(flow.Usage, "shop/running", "shop/hub")
	h.expect("graph", 0, "^shop/running ")
}

func TestModeUnderTheNameOfAProject(t *testing.T) {
	h := hostInAllStates(t, true)
	h.expect("mode shop/next alert", 0, "^shop/next: alert; no such service is known yet")
	h.expect("mode shop/next", 0, "no policy selects it")
	h.expect("mode shop/hup alert", 0, "no such service is known yet", "did you mean shop/hub")
	h.expect("mode shop/announced", 0, "!no policy selects it")
	h.expect("mode shop/typo default --yes", 0, "^shop/typo: has no mode of its own")
	h.expect("mode -o json", 0, `"default/shop-next"`, `!"service": "shop/`)

	// An earlier version stored the name as it was typed.
	if _, err := h.SetMode(t.Context(), api.ServiceMode{Service: "shop/hub", Mode: "enforce"}); err != nil {
		t.Fatal(err)
	}
	h.expect("workloads -n shop", 0, " shop/hub ", "!blog")
	h.expect("mode shop/hub alert -o json", 0, `"service": "default/shop-hub"`)
	h.expect("mode", 0, "stored under the name of a project", "!mode shop/hub default") // that would also end the real mode
	h.must("mode shop/hub default --yes")
	h.expect("mode", 0, "!stored under the name of a project")

	if _, err := h.SetMode(t.Context(), api.ServiceMode{Service: "shop/typo", Mode: "enforce"}); err != nil {
		t.Fatal(err)
	}
	h.must("mode -n shop default --yes")
	h.expect("mode", 0, "!shop/typo")
}

func TestProjectLimitsCommands(t *testing.T) {
	h := hostInAllStates(t, true)
	h.isolate("blog/hub", "")
	h.must("protect --trial 1m blog/next --yes")
	h.must("allow shop/running shop/hub 81")

	h.expect("policy get -n shop", 0, "shop-hub", "!warning", "!blog-hub|trial-default-blog")
	h.expect("policy delete -n shop blog-hub --yes", cli.ExitError, "not active")
	h.expect("undo -n blog --dry-run", 0, "would remove .*trial-default-blog", "!shop/hub 81")
	h.expect("policy rollback -n blog --yes", cli.ExitRefused, "shop/hub, outside of blog")
	h.expect("undo -n shop --yes", 0, `^Done. Change \d+ is undone`)
}

func TestProjectHasThePoliciesOfServicesThatDoNotRun(t *testing.T) {
	h := hostInAllStates(t, true)
	for name, selector := range map[string]string{
		"also-stopped": "matchExpressions: [{key: bulkhead.dev/service, operator: In, values: [blog-hub, shop-between]}]",
		"only-future":  "matchLabels: {com.docker.compose.project: shop, com.docker.compose.service: later}",
	} {
		h.write("p.yaml", "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: "+name+"}, spec: {podSelector: {"+selector+"}}}")
		h.must("policy apply -f DIR/p.yaml --yes")
	}
	h.expect("policy get -n shop", 0, "also-stopped", "only-future")
	h.expect("policy get -n blog", 0, "also-stopped", "!only-future")
}

// BenchmarkCommands runs commands against 5,000 services. It alternates with a daemon that lists no services to the
// command line, and reports the ratio of both times.
func BenchmarkCommands(b *testing.B) {
	for platform, compose := range map[string]bool{"Compose": true, "Kubernetes": false} {
		h := newLiveHost(b, compose)
		name := func(i int) string { return fmt.Sprintf("p%d/s%d", i/50, i%50) }
		for i := range 5000 {
			h.start(name(i))
		}
		h.node.Index.SetServices(h.fronts)
		for i := 1; i < 5000; i++ {
			h.call(flow.NewConnection, name(i-1), name(i))
		}

		call := h.stored(name(0)) + " " + h.stored(name(1)) + " 80"
		for _, line := range []string{"explain " + call, "allow " + call + " --dry-run", "graph", "mode", "workloads", "flows"} {
			b.Run(platform+"/"+strings.Fields(line)[0], func(b *testing.B) {
				took := map[bool]time.Duration{}
				for b.Loop() {
					for _, without := range []bool{false, true} {
						h.noDirectory.Store(without)
						began := time.Now()
						h.must(line)
						took[without] += time.Since(began)
					}
				}
				b.ReportMetric(float64(took[false])/float64(took[true]), "with/without")
			})
		}
	}
}

// TestProbeLeavesNoService repeats what the daemon sees of doctor --probe, even if the namespace is still terminating.
func TestProbeLeavesNoService(t *testing.T) {
	h := newLiveHost(t, false)
	pods := []string{"probe/client", "probe/server", "probe/silent"}
	for _, name := range append(pods, "shop/hub") {
		h.start(name)
	}
	h.call(flow.NewConnection, "probe/client", "probe/server")
	h.isolate("probe/server", "", "probe/client")
	h.isolate("probe/silent", "")
	for _, name := range pods {
		h.stop(name)
	}
	h.must("flows forget -n probe --yes")
	h.must("policy delete probe/server probe/silent --yes")

	for _, line := range []string{"mode", "graph", "learn", "exposure -A", "workloads"} {
		h.expect(line, 0, "!probe/")
	}
	h.expect("protect -A --dry-run", cli.ExitNotYet, "shop/hub", "!probe")
}
