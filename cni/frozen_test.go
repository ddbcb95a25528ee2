package cni

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

func TestOptionalCallWaitsOnlyForAResponsiveDaemon(t *testing.T) {
	for name, frozen := range map[string]bool{"frozen": true, "busy": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &Config{Socket: filepath.Join(t.TempDir(), "s"), Timeout: maxTimeout}
			listener, err := net.Listen("unix", c.Socket)
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			if !frozen {
				server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					var req api.CNIRequest
					if json.NewDecoder(r.Body).Decode(&req) == nil && req.Command == "DEL" {
						time.Sleep(frozenAfter + time.Second)
					}
					w.WriteHeader(http.StatusNoContent)
				})}
				defer server.Close()
				go server.Serve(listener)
			}

			err = callOptional(c, api.CNIRequest{Command: "DEL"})
			if frozen && !errors.Is(err, errFrozen) || !frozen && err != nil {
				t.Errorf("got %v", err)
			}
			files := downtime.Files(c.Socket)
			if got := files.WasFrozen(); got != frozen {
				t.Errorf("noted as frozen: %t", got)
			}
			if !frozen {
				return
			}

			c.Timeout = frozenAfter // only a shorter patience ends the next call with errFrozen
			if err := callOptional(c, api.CNIRequest{Command: "DEL"}); !errors.Is(err, errFrozen) {
				t.Errorf("the next call: got %v", err)
			}
			if err := files.Beat(time.Now().Add(2 * time.Second)); err != nil || files.WasFrozen() {
				t.Errorf("the note outlasts a heartbeat; error: %v", err)
			}
		})
	}
}
