package attach

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach/chain"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
)

func TestUnchainedAdvice(t *testing.T) {
	const installed = `{"since":"2020-01-02T00:00:00Z"}`
	for _, c := range []struct {
		name, confDir, record string
		day                   int // on which the pod started
		want                  string
	}{
		{"before the installer", "/net.d", installed, 1, "startupTaint"},
		{"the installer has not finished", "/net.d", "{}", 1, "startupTaint"},
		{"after the installer", "/net.d", installed, 3, "what rewrites"},
		{"without the chart", "", installed, 1, "what rewrites"},
	} {
		h := &Handler{cfg: &config.Config{StateDir: t.TempDir()}, chain: &chain.Monitor{}, health: health.New(slog.New(slog.DiscardHandler))}
		h.chain.ConfDir = c.confDir
		h.health.Start(time.Now())
		if err := os.CopyFS(h.cfg.StateDir, fstest.MapFS{"cni/record.json": {Data: []byte(c.record)}}); err != nil {
			t.Fatal(err)
		}
		var cand candidate
		cand.Since = time.Date(2020, 1, c.day, 0, 0, 0, 0, time.UTC)
		if got := h.unchainedAdvice(&cand); !strings.Contains(got, c.want) {
			t.Errorf("%s: advice %q, want %q in it", c.name, got, c.want)
		}
	}
}
