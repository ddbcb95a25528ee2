package install

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
)

func TestNextSteps(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/c.yaml", []byte("services: {php: {}, nginx: {}, cache: {}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	composed := func(file string, replicas map[string]int) *api.Recreation {
		return &api.Recreation{Project: "wiki", Directory: dir, Files: []string{dir + file}, Replicas: replicas}
	}
	workloads := []api.Workload{
		{ID: "1", Name: "db", Local: true, Restart: "docker restart db", Recreation: composed("/gone.yaml", map[string]int{"db": 1})},
		{Name: "vpn", Local: true, Restart: "docker restart vpn && docker restart app"},
		{Name: "web", Local: true, Restart: "docker restart web"},
		{Name: "new", Local: true, Restart: "docker restart new", StartSeen: true},
		{Name: "remote", Restart: "docker restart remote"},
		{Name: "cache", Local: true, Restart: "docker restart cache", Recreation: composed("/c.yaml", map[string]int{"cache": 1})},
		{ID: "2", Name: "php", Local: true},
	}
	unprotected := []api.Unprotected{
		{ID: "1", Name: "db", Runtime: "docker", Restart: "docker restart db"},
		{ID: "2", Name: "php", Runtime: "docker", Restart: "docker restart php", Recreation: composed("/c.yaml", map[string]int{"php": 1, "nginx": 1})},
		{ID: "3", Name: "router", Runtime: "docker", Restart: "docker restart router", Waits: "it forwards"},
	}
	steps := `Bulkhead is learning the calls of 6 containers. Nothing is blocked.
Start them again at a quiet time, so that it sees the calls they make at startup.
Note that ` + restart.Cost([]restart.Container{{Recreation: &api.Recreation{}}, {Engine: restart.Docker}}) + `:
  docker restart db web
  docker compose -p wiki --project-directory ` + dir + ` -f ` + dir + `/c.yaml up -d --force-recreate --no-deps -- cache nginx php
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
		responses := map[string]any{api.PathStatus: api.Status{Policies: policies}, api.PathWorkloads: workloads, api.PathUnprotected: unprotected}
		respond := func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(responses[r.URL.Path]) }
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(respond)}}
		server.Start()
		t.Cleanup(server.Close)

		if o.printNextSteps(t.Context()); out.String() != want {
			t.Errorf("with %d policies: got\n%s\nwant\n%s", policies, &out, want)
		}
	}
}
