package install

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestNextSteps(t *testing.T) {
	workloads := []api.Workload{
		{Name: "db", Local: true, Restart: "docker restart db"},
		{Name: "vpn", Local: true, Restart: "docker restart vpn && docker restart app"},
		{Name: "web", Local: true, Restart: "docker restart web"},
		{Name: "new", Local: true, Restart: "docker restart new", StartSeen: true},
		{Name: "remote", Restart: "docker restart remote"},
	}
	const steps = `Bulkhead is learning the calls of 4 containers. Nothing is blocked.
Restart them at a quiet time, so that it sees the calls they make at startup:
  docker restart db web
  docker restart vpn && docker restart app
Use your applications for a while, and then run: bulkhead protect -A
`
	for policies, want := range []string{steps, ""} {
		var out strings.Builder
		o := Options{Out: &out, Socket: filepath.Join(t.TempDir(), "s")}
		listener, err := net.Listen("unix", o.Socket)
		if err != nil {
			t.Fatal(err)
		}
		responses := map[string]any{api.PathStatus: api.Status{Policies: policies}, api.PathWorkloads: workloads}
		respond := func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(responses[r.URL.Path]) }
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(respond)}}
		server.Start()
		t.Cleanup(server.Close)

		if o.printNextSteps(t.Context()); out.String() != want {
			t.Errorf("with %d policies: got\n%s\nwant\n%s", policies, &out, want)
		}
	}
}
