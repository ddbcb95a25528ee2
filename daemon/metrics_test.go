package daemon

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var update = flag.Bool("update", false, "write the generated parts of pages under docs/")

// receiver finds a program that scripts/receivers.sh gets.
func receiver(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(cmp.Or(os.Getenv("BULKHEAD_BIN"), "../bin"), "receivers/usr/bin", name))
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Skipf("%v; run: make test PKG=./daemon", err)
	}
	return path
}

// browser asks servers in the node's namespace.
func (n *node) browser() *http.Client {
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (c net.Conn, err error) {
		err = in(n.ns, func() error {
			c, err = (&net.Dialer{}).DialContext(ctx, network, addr)
			return err
		})
		return c, err
	}}
	n.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: time.Minute}
}

const webDenied = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: nobody, namespace: shop}
spec: {podSelector: {matchLabels: {app: cart}}, policyTypes: [Ingress]}
`

// TestMetrics: a real daemon is scraped by a real Prometheus, and every query of the dashboard and of the alert
// rules finds what it asks for.
func TestMetrics(t *testing.T) {
	t.Parallel()
	promtool, prometheus := receiver(t, "promtool"), receiver(t, "prometheus")
	n := newNode(t)
	_, kubernetes := n.serveAPI()
	d := n.start(kubernetes, "metrics: 127.0.0.1:10270", "cluster: {name: test, keyFile: none, bind: 127.0.0.1:7946}",
		"sinks: [{webhook: 'http://127.0.0.1:1/nobody-is-there'}]")
	browser := n.browser()
	for path, want := range map[string]string{"healthz": "200 ok: 0 workloads\n", "readyz": "200 ok\n", "": "404 404 page not found\n"} {
		eventually(t, path, func() error {
			code, body, err := fixture.Get(browser, "http://127.0.0.1:10270/"+path)
			if got := fmt.Sprint(code, " ", body); err != nil || got != want {
				return fmt.Errorf("%q, %v; want %q", got, err, want)
			}
			return nil
		})
	}
	scraper := n.prometheus(prometheus)
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	cart.serve(8080)
	n.must(web.reaches(cart.v4, 8080))
	n.must(os.WriteFile(filepath.Join(n.dir, "policies", "nobody.yaml"), []byte(webDenied), 0o600))
	n.soon("the policy", func() (any, bool) { // so that no further connection is allowed and counted
		list, err := d.client.Policies(ctx)
		return []any{list, err}, err == nil && len(list) > 0
	})
	d.mode("shop/cart", "enforce")
	eventually(t, "denial", func() error {
		if web.reaches(cart.v4, 8080) == nil {
			return fmt.Errorf("web still reaches cart")
		}
		return nil
	})
	var text string
	eventually(t, "figures", func() error {
		_, body, err := fixture.Get(browser, "http://127.0.0.1:10270/metrics")
		text = body
		for _, line := range []string{
			`bulkhead_workloads{mode="enforce",protection="guarded"} 1`, `bulkhead_workloads{mode="learn",protection="guarded"} 1`,
			`bulkhead_policies{mode="enforce"} 1`, `bulkhead_alerts_total{kind="denied",severity="medium"} 1`,
			`bulkhead_connections_total{direction="ingress",verdict="allow"} 1`, `bulkhead_cluster_members{state="alive"} 1`,
			`bulkhead_kubernetes_reached 1`, `bulkhead_kubernetes_access{resource="pods"} 1`,
		} {
			if !strings.Contains(body, "\n"+line+"\n") {
				return fmt.Errorf("no %s in what was scraped (%v)", line, err)
			}
		}
		return nil
	})
	if strings.Contains(text, "shop") || strings.Contains(text, "cart") || strings.Contains(text, cart.v4.String()) {
		t.Error("the figures name a workload")
	}
	check := exec.Command(promtool, "check", "metrics")
	check.Stdin = strings.NewReader(text)
	if out, err := check.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("promtool check metrics: %v\n%s", err, out)
	}
	checkTable(t, text)
	for _, q := range append(dashboardQueries(t), ruleQueries(t)...) {
		eventually(t, q, func() error { return scraper.finds(q) })
	}
	d.stop()
	if out := d.out.String(); strings.Contains(out, "leak:") {
		t.Error("goroutines are left")
	}
}

// checkTable compares the documented metrics with those that were scraped.
func checkTable(t *testing.T, text string) {
	t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	table := "| metric | type | labels | meaning |\n|---|---|---|---|\n"
	var names []string
	for name := range families {
		if strings.HasPrefix(name, "bulkhead_") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		f := families[name]
		var labels []string
		for _, l := range f.Metric[0].Label {
			labels = append(labels, "`"+l.GetName()+"`")
		}
		table += fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, strings.ToLower(f.GetType().String()), strings.Join(labels, ", "), f.GetHelp())
	}
	manual.Generated(t, "../docs/reference/metrics.md", "go test ./daemon -run TestMetrics -update", table, *update)
}

// scraper is a running Prometheus.
type scraper struct{ *http.Client }

// prometheus runs one in the node's namespace, which scrapes the daemon.
func (n *node) prometheus(program string) scraper {
	n.t.Helper()
	dir := n.t.TempDir()
	config := filepath.Join(dir, "prometheus.yml")
	rules, err := filepath.Abs("../deploy/prometheus/bulkhead-rules.yaml")
	n.must(err)
	n.must(os.WriteFile(config, []byte(`global: {scrape_interval: 500ms, evaluation_interval: 500ms}
rule_files: ["`+rules+`"]
scrape_configs:
- {job_name: bulkhead, static_configs: [{targets: ["127.0.0.1:10270"]}]}
`), 0o600))
	out := &output{}
	cmd := exec.Command("nsenter", "--net=/run/netns/"+n.name, program, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address=127.0.0.1:9090")
	cmd.Stdout, cmd.Stderr = out, out
	n.must(cmd.Start())
	n.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if n.t.Failed() {
			n.t.Logf("Prometheus said:\n%s", out)
		}
	})
	return scraper{n.browser()}
}

// finds says whether a query gives any value.
func (s scraper) finds(query string) error {
	_, body, err := fixture.Get(s.Client, "http://127.0.0.1:9090/api/v1/query?query="+url.QueryEscape(query))
	if err != nil {
		return err
	}
	var answer struct {
		Error string
		Data  struct{ Result []json.RawMessage }
	}
	if err := json.Unmarshal([]byte(body), &answer); err != nil || answer.Error != "" || len(answer.Data.Result) == 0 {
		return fmt.Errorf("no data: %s %v", body, err)
	}
	return nil
}

// dashboardQueries are those of the dashboard with Grafana's variables filled in.
func dashboardQueries(t *testing.T) []string {
	t.Helper()
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	data, err := os.ReadFile("../deploy/grafana/bulkhead.json")
	if err == nil {
		err = json.Unmarshal(data, &dashboard)
	}
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, p := range dashboard.Panels {
		for _, q := range p.Targets {
			out = append(out, strings.NewReplacer("$__rate_interval", "1m", "$instance", ".*").Replace(q.Expr))
		}
	}
	if len(out) < 20 {
		t.Fatalf("the dashboard has %d queries", len(out))
	}
	return out
}

// ruleQueries are the alert rules' expressions without the bound that makes them alerts.
func ruleQueries(t *testing.T) []string {
	t.Helper()
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations map[string]string
			}
		}
	}
	data, err := os.ReadFile("../deploy/prometheus/bulkhead-rules.yaml")
	if err == nil {
		err = yaml.Unmarshal(data, &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	doc, err := os.ReadFile("../docs/reference/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	bound := regexp.MustCompile(` (>|==) [0-9.]+$`)
	var out []string
	for _, r := range file.Groups[0].Rules {
		if !bound.MatchString(r.Expr) {
			t.Errorf("%s: %q does not end with a bound", r.Alert, r.Expr)
		}
		_, anchor, _ := strings.Cut(r.Annotations["runbook_url"], "/docs/reference/monitoring.md#")
		if anchor != strings.ToLower(r.Alert) || !bytes.Contains(doc, []byte("\n### "+r.Alert+"\n")) {
			t.Errorf("%s has no runbook in docs/reference/monitoring.md", r.Alert)
		}
		out = append(out, bound.ReplaceAllString(r.Expr, ""))
	}
	return out
}

// TestAlertRules runs the tests of the rules for Prometheus.
func TestAlertRules(t *testing.T) {
	out, err := exec.Command(receiver(t, "promtool"), "test", "rules", "../deploy/prometheus/bulkhead-rules.test.yaml").CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestMetricsPortTaken: a port that somebody else has is no reason not to protect.
func TestMetricsPortTaken(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	var other net.Listener
	n.must(in(n.ns, func() (err error) {
		other, err = net.Listen("tcp", "127.0.0.1:10270")
		return err
	}))
	d := n.start("metrics: 127.0.0.1:10270")
	warned := func() bool {
		s, err := d.client.Status(ctx)
		n.must(err)
		return slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, "metrics and probes are not served") })
	}
	eventually(t, "warning", func() error {
		if !warned() {
			return errors.New("status has no warning that metrics are not answered")
		}
		return nil
	})
	n.must(other.Close())
	browser := n.browser()
	eventually(t, "probe", func() error {
		_, _, err := fixture.Get(browser, "http://127.0.0.1:10270/readyz")
		return err
	})
	if warned() {
		t.Error("the warning stays")
	}
}
