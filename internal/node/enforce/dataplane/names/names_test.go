package names

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
)

// TestFillDoesNotWaitForResponses verifies that a scrape does not need the lock that is held while a response is applied.
func TestFillDoesNotWaitForResponses(t *testing.T) {
	tr := New(monitor.Scope{Env: &env.Env{Config: &config.Config{}}}, nil)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	done := make(chan struct{})
	go func() { tr.Fill(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Error("Fill waits for the lock")
	}
}
