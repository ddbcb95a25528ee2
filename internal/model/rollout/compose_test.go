package rollout

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestUnseenComposeServices(t *testing.T) {
	dir := t.TempDir()
	const file = `
x-base: &base {image: a}
services:
  web: *base
  seed: {<<: *base}
  migrate: {}
  debug: {profiles: [tools]}
  agent: {network_mode: host}
  spare: {deploy: {replicas: 0}}`
	if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	web := api.ServiceMode{Service: "default/mig-web", Project: "mig", Workloads: 1}
	for name, row := range map[string]struct {
		file  string
		ended []api.ServiceMode
		want  []string
	}{
		"only the labels": {"missing.yaml", nil, []string{"migrate"}},
		"with the file":   {"compose.yaml", nil, []string{"migrate", "seed"}},
		"after a run":     {"missing.yaml", []api.ServiceMode{{Service: "default/mig-migrate", Project: "mig"}}, nil},
	} {
		f := &Facts{Modes: append(row.ended, web), Workloads: []api.Workload{{Service: web.Service, Labels: map[string]string{
			composeProject: "mig", composeService: "web", composeDirectory: dir, composeFiles: row.file,
			composeDependsOn: "migrate:service_completed_successfully:false",
		}}}}
		f.FindUnseen(func(path string) []byte {
			data, _ := os.ReadFile(path)
			return data
		})
		if got := f.unseen["mig"]; !slices.Equal(got, row.want) {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
		commands := []string{"docker compose -p mig start migrate", "docker restart seed && docker restart sidecar"}
		f.unprotected = []api.Unprotected{{Service: "default/mig-seed", Restart: commands[1]}}
		report := Assess(f, &Options{Selects: func(string) bool { return true }, Accept: []string{RiskStart, RiskTraffic}})
		blocked := slices.ContainsFunc(report.Services[0].Blockers, func(b Blocker) bool {
			return strings.Contains(b.Reason, "migrate") && slices.Equal(b.Commands, commands[:len(row.want)])
		})
		if blocked != (row.want != nil) {
			t.Errorf("%s: got the blockers %+v", name, report.Services[0].Blockers)
		}
	}
}
