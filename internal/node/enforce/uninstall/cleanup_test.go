package uninstall

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// TestAwaitCleanup: the first daemon of a node waits for who can clean up after it, for a while. A later one does not.
func TestAwaitCleanup(t *testing.T) {
	for _, row := range []struct {
		what, file string
		after, min time.Duration
	}{
		{"nobody comes", "", 0, cleanupStart},
		{"somebody comes", "run/cleanup", 2 * time.Second, 2 * time.Second},
		{"somebody is there", "run/cleanup", 0, 0},
		{"a node with state", "state/" + store.FileName, 0, 0},
	} {
		t.Run(row.what, func(t *testing.T) {
			dir := t.TempDir()
			for _, sub := range []string{"run", "state"} {
				if err := os.Mkdir(filepath.Join(dir, sub), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			c := config.Config{Socket: filepath.Join(dir, "run/api.sock"), StateDir: filepath.Join(dir, "state"), Kubernetes: &config.Kubernetes{DaemonSet: "a/b"}}
			synctest.Test(t, func(t *testing.T) {
				if row.file != "" {
					time.AfterFunc(row.after, func() { _ = os.WriteFile(filepath.Join(dir, row.file), nil, 0o600) })
					synctest.Wait()
				}
				var log bytes.Buffer
				begin := time.Now()
				AwaitCleanup(c, t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
				if took := time.Since(begin); took < row.min || took > row.min+time.Second {
					t.Errorf("it took %v", took)
				}
				if logged := strings.Contains(log.String(), "keeps its rules"); logged != (row.file == "") {
					t.Errorf("log: %s", log.String())
				}
				if logged := strings.Contains(log.String(), "waiting for"); logged != (row.min > 0) {
					t.Errorf("log after a wait of %v: %s", row.min, log.String())
				}
			})
		})
	}
}
