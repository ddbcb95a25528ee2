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
						time.Sleep(probeAfter + probeTimeout + time.Second)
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
		})
	}
}
