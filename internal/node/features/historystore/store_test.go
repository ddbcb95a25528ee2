package historystore

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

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
	read := func() error {
		filter, _ := history.NewFilter(api.RecordQuery{Kind: api.RecordCalls}, nil)
		_, err := s.Read(t.Context(), filter, Nodes{})
		return err
	}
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
