package server

import (
	"context"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestNoBareEOF covers the ways in which a long call can lose its connection.
func TestNoBareEOF(t *testing.T) {
	for name, c := range map[string]struct {
		during func(http.ResponseWriter)
		want   string
	}{
		"the deadline passes": {func(w http.ResponseWriter) {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Microsecond))
			time.Sleep(5 * time.Millisecond)
		}, "policies"},
		"the daemon ends": {func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, "closed the connection before its response was complete"},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := Open(Config{Socket: filepath.Join(t.TempDir(), "s"), Log: slog.New(slog.DiscardHandler)}, struct{ Backend }{})
			if err != nil {
				t.Fatal(err)
			}
			s.http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				c.during(w)
				s.text(w, r, "text/yaml", "policies", nil)
			})
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error)
			go func() { ended <- s.Run(ctx) }()
			defer func() { cancel(); <-ended }()
			got, err := api.NewClient(s.cfg.Socket).Generate(ctx, "", "", "")
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
