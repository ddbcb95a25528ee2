package historystore

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

func readCalls(t *testing.T, s *Store, nodes Nodes) error {
	filter, _ := history.NewFilter(api.RecordQuery{Kind: api.RecordCalls}, nil)
	_, err := s.Read(t.Context(), filter, nodes)
	return err
}

func storeAt(t *testing.T, url string, sinks ...sink.Config) *Store {
	return New(envtest.New(t, time.Now, func(c *config.Config) { c.History.Store, c.Sinks = url, sinks }))
}

func TestSlowServerIsAwaitedOnce(t *testing.T) {
	recovered := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case <-recovered:
		case <-r.Context().Done():
		}
	}))
	defer server.Close()

	now := time.Now()
	s := New(envtest.New(t, func() time.Time { return now }, func(c *config.Config) { c.History.Store = server.URL }))
	read := func() error { return readCalls(t, s, Nodes{}) }
	if s.timeout = 50 * time.Millisecond; read() == nil {
		t.Error("no error from a silent server")
	}
	close(recovered)
	if s.timeout = wait.Patience; read() == nil {
		t.Error("the next page asks it again")
	}
	now = now.Add(rest)
	if err := read(); err != nil {
		t.Errorf("after the rest: %v", err)
	}
}

func TestQueriesOfALargeClusterFit(t *testing.T) {
	const maxQuerySize = 256 << 10 // the server's default
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if size, _ := io.Copy(io.Discard, r.Body); size > maxQuerySize {
			http.Error(w, fmt.Sprint("a query of ", size, " bytes"), http.StatusBadRequest)
		}
	}))
	defer server.Close()

	nodes := Nodes{Before: map[string]time.Time{}}
	for i := range 7000 {
		nodes.Before[fmt.Sprint(strings.Repeat("long-name-", 20), i)] = time.Now()
	}
	if err := readCalls(t, storeAt(t, server.URL), nodes); err != nil {
		t.Error(err)
	}
}

func TestLateErrorIsQuoted(t *testing.T) {
	const message = "Code: 241. DB::Exception: Memory limit exceeded"
	for _, response := range []string{message + "\n", "\r\n__exception__\r\nabcdefghijklmnop\r\n" + message + "\n"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, response) }))
		if err := readCalls(t, storeAt(t, server.URL), Nodes{}); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("%q: got %v, want the message", response, err)
		}
		server.Close()
	}
}

func TestStoreTrustsTheAuthorityOfItsSink(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}

	for url, isTrusted := range map[string]bool{server.URL + "/?query=INSERT": true, "https://logs.example": false} {
		s := storeAt(t, server.URL, sink.Config{Kind: sink.Webhook, URL: url, Flows: true, CAFile: file})
		if err := readCalls(t, s, Nodes{}); (err == nil) != isTrusted {
			t.Errorf("with a sink at %s: got %v, want trust: %t", url, err, isTrusted)
		}
	}
}
