package sink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// scan returns a port-scan message with all fields that sinks send.
func scan() *Message {
	at := time.Date(2025, 12, 18, 14, 9, 30, 123456789, time.UTC)
	return &Message{ID: "node-1-7", Version: "1.2", Alert: alert.Alert{
		Time: at, Kind: alert.PortScan, Severity: alert.High, ID: "b0bb1e", Node: "node-1", Verdict: policy.Deny, Count: 1000,
		First: at.Add(-time.Minute), Last: at, Technique: "T1046", Protocol: identity.TCP, Port: 5432,
		Client: alert.Party{Service: "shop/evil", Workload: "shop/evil-1", Addr: netip.MustParseAddr("10.0.0.7")},
		Server: alert.Party{Service: "shop/db", Addr: netip.MustParseAddr("10.0.0.8")},
		Reason: "shop/evil scans 1000 ports of shop/db", Advice: "find out what runs there",
		Details: &alert.Details{Workloads: []string{"shop/evil-1"}},
	}}
}

// request is an HTTP request that a test server received.
type request struct {
	path   string
	header http.Header
	body   []byte
}

// receive starts a server that records its requests and responds with the given status.
func receive(t *testing.T, status int) (string, <-chan request) {
	t.Helper()
	got := make(chan request, 16)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- request{r.URL.Path, r.Header, body}
		if status == http.StatusFound {
			w.Header().Set("Location", "/elsewhere")
		}
		w.WriteHeader(status)
	}))
	t.Cleanup(s.Close)
	return s.URL, got
}

func open(t *testing.T, c Config) Sink {
	t.Helper()
	if c.Format == "" {
		c.Format = FormatAlert
	}
	c.Severity = alert.Low
	c.Check(func(key, format string, args ...any) { t.Errorf(key+": "+format, args...) })
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func TestWebhook(t *testing.T) {
	const secret = "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	secretFile := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secretFile, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	for format, contentType := range map[string]string{FormatAlert: "application/json", FormatCloudEvents: "application/cloudevents+json", FormatOCSF: "application/json"} {
		url, got := receive(t, http.StatusNoContent)
		m := scan()
		if err := open(t, Config{Kind: Webhook, URL: url + "/hook", Format: format, SecretFile: secretFile}).Deliver(t.Context(), m); err != nil {
			t.Fatal(err)
		}
		r := <-got
		if r.path != "/hook" || r.header.Get("Content-Type") != contentType || r.header.Get("Webhook-Id") != m.ID {
			t.Errorf("%s: %s %v", format, r.path, r.header)
		}
		if err := key.Verify(r.body, r.header); err != nil {
			t.Errorf("%s: %v", format, err)
		}
		if key.Verify(append(r.body, ' '), r.header) == nil {
			t.Errorf("%s: the signature is good for another body", format)
		}
	}
}

// TestCloudEvent checks all fields of the CloudEvents encoding.
func TestCloudEvent(t *testing.T) {
	m := scan()
	body, _, err := m.encode(FormatCloudEvents)
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(body, &got); err != nil {
		t.Fatal(err)
	}
	data := got["data"].(map[string]any)
	delete(got, "data")
	want := map[string]any{"specversion": "1.0", "id": "node-1-7", "source": "/bulkhead/nodes/node-1", "type": "dev.bulkhead.alert.port-scan",
		"subject": "shop/evil", "time": "2025-12-18T14:09:30.123456789Z", "datacontenttype": "application/json"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if data["reason"] != m.Reason || data["kind"] != "port-scan" {
		t.Errorf("data: %v", data)
	}
}

// TestStatusErrors checks that permanent rejections differ from temporary errors, and that no error
// contains the URL.
func TestStatusErrors(t *testing.T) {
	for status, want := range map[int]string{
		200: "", 202: "", 400: "rejected: the receiver returned 400 Bad Request: ", 422: "rejected: the receiver returned 422 Unprocessable Entity: ",
		302: "the receiver returned 302 Found: ", 401: "the receiver returned 401 Unauthorized: ", 429: "the receiver returned 429 Too Many Requests: ", 503: "the receiver returned 503 Service Unavailable: ",
	} {
		url, got := receive(t, status)
		err := open(t, Config{Kind: Webhook, URL: url}).Deliver(t.Context(), scan())
		if text := strings.TrimPrefix(fmt.Sprint(err), "<nil>"); text != want || errors.Is(err, ErrRejected) != strings.HasPrefix(want, "rejected") {
			t.Errorf("%d: %q, want %q", status, text, want)
		}
		if len(got) != 1 {
			t.Errorf("%d: %d requests, want 1", status, len(got))
		}
	}
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := open(t, Config{Kind: Webhook, URL: silent.URL}).Deliver(ctx, scan()); err == nil || err.Error() != "the receiver did not respond within 15s" {
		t.Errorf("a silent receiver: %v", err)
	}
	s := httptest.NewServer(nil)
	s.Close()
	err := open(t, Config{Kind: Webhook, URL: s.URL + "/T0/secret"}).Deliver(t.Context(), scan())
	if err == nil || errors.Is(err, ErrRejected) || strings.Contains(err.Error(), "secret") {
		t.Errorf("no receiver: %v", err)
	}
}

func TestOTLP(t *testing.T) {
	url, got := receive(t, http.StatusOK)
	m := scan()
	m.Client.Name = "\xff"
	if err := open(t, Config{Kind: OTLP, URL: url}).Deliver(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	r := <-got
	var sent collector.ExportLogsServiceRequest
	if err := proto.Unmarshal(r.body, &sent); err != nil || r.path != "/v1/logs" || r.header.Get("Content-Type") != "application/x-protobuf" {
		t.Fatalf("%s %v %v", r.path, r.header, err)
	}
	of := sent.ResourceLogs[0]
	record := of.ScopeLogs[0].LogRecords[0]
	attributes := map[string]string{}
	for _, a := range append(of.Resource.Attributes, record.Attributes...) {
		attributes[a.Key] = strings.Trim(a.Value.String(), `"`)
	}
	if record.Body.GetStringValue() != m.Reason || record.SeverityText != "high" || int64(record.TimeUnixNano) != m.Last.UnixNano() ||
		!strings.Contains(attributes["bulkhead.client.service"], "shop/evil") || !strings.Contains(attributes["host.name"], "node-1") ||
		!strings.Contains(attributes["destination.port"], "5432") {
		t.Errorf("%v", of)
	}
}

// An alert fires while it is active, but for at least a few minutes, and is then resolved.
func TestAlertmanager(t *testing.T) {
	url, got := receive(t, http.StatusOK)
	s := open(t, Config{Kind: Alertmanager, URL: url}).(*alertmanagerSink)
	m := scan()
	type sent struct {
		Labels, Annotations map[string]string
		StartsAt, EndsAt    time.Time
	}
	next := func() sent {
		t.Helper()
		r := <-got
		var list []sent
		if err := json.Unmarshal(r.body, &list); err != nil || len(list) != 1 || r.path != "/api/v2/alerts" {
			t.Fatalf("%s %s: %v", r.path, r.body, err)
		}
		return list[0]
	}
	if err := s.Deliver(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	first := next()
	want := map[string]string{"alertname": "BulkheadPortScan", "severity": "high", "service": "shop/evil", "id": "b0bb1e", "technique": "T1046",
		"namespace": "shop", "level": "warning"}
	if diff := cmp.Diff(want, first.Labels); diff != "" || !first.StartsAt.Equal(m.First) || time.Until(first.EndsAt) < time.Minute || first.Annotations["summary"] != m.Reason {
		t.Errorf("%+v\n%s", first, diff)
	}
	goesOn, quiet, acked := m.Alert, m.Alert, m.Alert
	goesOn.Last = time.Now()
	acked.Details = &alert.Details{Acked: time.Now()}
	acked.Last = time.Now()
	for _, step := range []struct {
		what  string
		now   alert.Alert
		old   bool // the alert was delivered long ago
		fires bool
	}{
		{"it goes on", goesOn, false, true}, {"it was delivered recently", quiet, false, true}, {"it is quiet", quiet, true, false},
		{"it comes back", goesOn, true, true}, {"acknowledged", acked, true, false},
	} {
		if f := s.firing[alertOf(&m.Alert, time.Now()).Labels.String()]; step.old && f != nil {
			f.until = time.Time{}
		}
		if err := s.Refresh(t.Context(), []alert.Alert{step.now}); err != nil {
			t.Fatal(err)
		}
		if a := next(); a.EndsAt.After(time.Now()) != step.fires || cmp.Diff(want, a.Labels) != "" {
			t.Errorf("%s: fires until %v, want %v", step.what, a.EndsAt, step.fires)
		}
	}
	if err := s.Refresh(t.Context(), []alert.Alert{acked}); err != nil || len(got) > 0 {
		t.Errorf("what has ended is sent again: %v", err)
	}
}

func TestAlertmanagerKeepsStandingAlerts(t *testing.T) {
	url, got := receive(t, http.StatusOK)
	s := open(t, Config{Kind: Alertmanager, URL: url}).(*alertmanagerSink)
	a := alert.Alert{Kind: alert.Emergency, Last: time.Now().Add(-24 * time.Hour)}
	if err := s.Refresh(t.Context(), []alert.Alert{a}); err != nil || len(got) != 1 || len(s.firing) != 1 {
		t.Errorf("a day later, %d alerts fire: %v", len(s.firing), err)
	}
}

// When an alert escalates, its earlier form is resolved, so that one cause fires only once.
func TestAlertmanagerEscalation(t *testing.T) {
	url, got := receive(t, http.StatusOK)
	s := open(t, Config{Kind: Alertmanager, URL: url}).(*alertmanagerSink)
	denied, worse := scan(), scan()
	denied.Kind, denied.Severity, worse.Last = alert.DeniedBy, alert.Medium, time.Now()
	for _, m := range []*Message{denied, worse} {
		if err := s.Deliver(t.Context(), m); err != nil {
			t.Fatal(err)
		}
		<-got
	}
	if err := s.Refresh(t.Context(), []alert.Alert{worse.Alert}); err != nil {
		t.Fatal(err)
	}
	var list []struct {
		Labels map[string]string
		EndsAt time.Time
	}
	if err := json.Unmarshal((<-got).body, &list); err != nil || len(list) != 2 {
		t.Fatalf("%+v, %v", list, err)
	}
	for _, a := range list {
		if fires := a.EndsAt.After(time.Now()); fires != (a.Labels["alertname"] == "BulkheadPortScan") {
			t.Errorf("%s fires: %v", a.Labels["alertname"], fires)
		}
	}
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		cfg  Config
		want string
	}{
		{Config{Kind: Syslog, URL: "unix:///dev/log"}, ""},
		{Config{Kind: Syslog, URL: "unix:dev/log"}, "syslog: want unix:// and an absolute path, such as unix:///dev/log"},
		{Config{Kind: Syslog, URL: "udp://logs"}, "syslog: want udp://host:port"},
		{Config{Kind: Syslog, URL: "http://logs:514"}, "syslog: want a URL that begins with unix://, udp://, tcp://, tls://"},
		{Config{Kind: Webhook, URL: "https://x/%zz-secret"}, "webhook: not a URL"},
		{Config{Kind: Alertmanager, URL: "http:///x"}, "alertmanager: no host"},
		{Config{Kind: OTLP, URL: "http://x", SecretFile: "/s"}, "secretFile: not supported for otlp"},
		{Config{Kind: OTLP, URL: "http://x", Format: FormatOCSF}, "format: not supported for otlp"},
		{Config{Kind: OTLP, URL: "https://x", CertFile: "/c"}, "certFile: certFile and keyFile must be set together"},
		{Config{Kind: Webhook, URL: "https://x", TokenFile: "t"}, `tokenFile: "t": want an absolute path`},
	} {
		c.cfg.Severity = alert.Low
		if c.cfg.Format == "" {
			c.cfg.Format = FormatAlert
		}
		var got []string
		c.cfg.Check(func(key, format string, args ...any) { got = append(got, key+": "+fmt.Sprintf(format, args...)) })
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s %s: %q, want %q", c.cfg.Kind, c.cfg.URL, got, c.want)
		}
	}
}

// A receiver that accepts the connection and never responds does not delay shutdown.
func TestDeliverHonorsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	asked := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		close(asked)
		<-r.Context().Done()
	}))
	defer s.Close()
	go func() { <-asked; cancel() }()
	if err := open(t, Config{Kind: Webhook, URL: s.URL}).Deliver(ctx, scan()); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
