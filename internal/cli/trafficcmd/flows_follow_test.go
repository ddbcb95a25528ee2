package trafficcmd

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestWithResumption(t *testing.T) {
	now, socket := time.Date(2026, 1, 31, 3, 0, 15, 0, time.UTC), filepath.Join(t.TempDir(), "api.sock")
	for _, err := range []error{api.Errorf(api.Stopping, "it stops"), &api.DialError{Socket: socket, Err: os.ErrNotExist}} {
		if got := withResumption(err, now).Error(); !strings.Contains(got, "--since 2026-01-31T03:00:00Z") || strings.Contains(got, "switch") {
			t.Errorf("got %q, want the time to continue from, and no emergency switch", got)
		}
	}
	for _, err := range []error{nil, context.Canceled, &api.DialError{Socket: socket, Err: os.ErrPermission}} {
		if got := withResumption(err, now); got != err {
			t.Errorf("got %v, want %v", got, err)
		}
	}
}
