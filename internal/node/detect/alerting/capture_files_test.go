package alerting

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
)

// TestOnlyCapturesAreServed verifies that the captures of other alerts are not listed, and that no other file is read.
func TestOnlyCapturesAreServed(t *testing.T) {
	am := &Manager{cfg: &config.Config{Node: "a", StateDir: t.TempDir()}}
	name := func(id string) string { return captureName(time.Unix(0, 0), id, "web-1") }
	if err := os.Mkdir(am.captureDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{name("abc123"), name("def456"), "../other"} {
		if err := os.WriteFile(filepath.Join(am.captureDir(), file), []byte("1234"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	list, err := am.Captures(t.Context(), api.CapturesRequest{Alerts: []string{"abc123"}})
	if want := (api.Capture{Node: "a", Name: name("abc123"), Size: 4}); err != nil || len(list) != 1 || list[0] != want {
		t.Errorf("listed %v, %v; want %v", list, err, want)
	}
	if part, err := am.ReadCapture(t.Context(), api.CaptureRead{Name: name("abc123"), Offset: 1}); part.Base64 != "MjM0" {
		t.Errorf("read %q, %v; want the last three bytes", part, err)
	}
	for _, r := range []api.CaptureRead{{Name: "../other"}, {}, {Name: name("abc123"), Offset: -1}} {
		if _, err := am.ReadCapture(t.Context(), r); !api.HasCode(err, api.BadRequest) {
			t.Errorf("%+v: %v; want a bad request", r, err)
		}
	}
	if _, err := am.ReadCapture(t.Context(), api.CaptureRead{Name: name("zzz999")}); !api.HasCode(err, api.NotFound) {
		t.Errorf("a removed capture: %v", err)
	}
}
