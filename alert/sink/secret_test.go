package sink

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// TestResponseRepeatsSecrets has receivers that repeat the request in several ways.
func TestResponseRepeatsSecrets(t *testing.T) {
	body := func(change func(string) string) func(http.ResponseWriter, string) {
		return func(w http.ResponseWriter, text string) {
			http.Error(w, "no route for "+change(text), http.StatusNotFound)
		}
	}
	raw := func(format string) func(http.ResponseWriter, string) {
		return func(w http.ResponseWriter, text string) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			fmt.Fprintf(conn, format, text)
		}
	}
	for name, respond := range map[string]func(http.ResponseWriter, string){
		"HTML":        body(html.EscapeString),
		"escaped":     body(url.QueryEscape),
		"upper case":  body(strings.ToUpper),
		"cut off":     body(func(s string) string { return s[:strings.Index(s, "horse")] }),
		"status line": raw("HTTP/1.1 404 no route for %s\r\nContent-Length: 0\r\n\r\n"),
		"not HTTP":    raw("HTTP/1.1 404\r\nno route for %s\r\n\r\n"),
		"partial success": func(w http.ResponseWriter, text string) {
			partial := &collector.ExportLogsPartialSuccess{RejectedLogRecords: 1, ErrorMessage: "no route for " + text}
			data, _ := proto.Marshal(&collector.ExportLogsServiceResponse{PartialSuccess: partial})
			_, _ = w.Write(data)
		},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, password, _ := r.BasicAuth()
			respond(w, strings.Join([]string{r.RequestURI, password, r.Header.Get("Authorization"), r.Header.Get("X-Key")}, " "))
		}))
		headers := filepath.Join(t.TempDir(), "headers")
		if err := os.WriteFile(headers, []byte("X-Key: tulip\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		to := strings.Replace(server.URL, "//", "//ann:staple@", 1) + "/battery?password=correcthorse"
		text := strings.ToLower(fmt.Sprint(open(t, Config{Kind: OTLP, URL: to, HeadersFile: headers}).Deliver(t.Context(), scan())))
		server.Close()

		for _, hidden := range []string{"correct", "battery", "staple", "yw5uonn0yxbszq", "tulip"} {
			if strings.Contains(text, hidden) || !strings.Contains(text, "no route for") {
				t.Errorf("%s: %q; want the receiver's reason without %q", name, text, hidden)
			}
		}
	}
}

func TestLargeAlertIsShortened(t *testing.T) {
	received := make(chan int64, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > 32<<10 {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		received <- r.ContentLength
	}))
	defer server.Close()

	m := scan()
	m.Details = &alert.Details{Edges: slices.Repeat([]alert.Edge{{Reason: strings.Repeat("x", 1000)}}, 60)}
	if err := open(t, Config{Kind: Webhook, URL: server.URL}).Deliver(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	if size := <-received; size < 16<<10 || len(m.Details.Edges) != 60 {
		t.Errorf("%d bytes arrived, and the alert has %d connections; want the first half, and an unchanged alert", size, len(m.Details.Edges))
	}
}
