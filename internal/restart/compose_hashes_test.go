package restart

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// standInDocker lists the containers in RUNNING. The hash of web, which shares the network of app, depends on that container.
const standInDocker = `#!/bin/sh
echo "$*" >>"$0.calls"
case $* in
ps*) echo "$RUNNING" ;;
*--format\ json) echo '{"services": {"app": {}, "web": {"network_mode": "service:app"}}}' ;;
*) echo "app a"; if grep -q container:id1; then echo "web w"; else echo "web other"; fi ;;
esac
`

func TestComposeConfirmsVariables(t *testing.T) {
	const (
		services = "services:\n  app:\n    image: app:${TAG}\n  web:\n    network_mode: service:app\n"
		current  = "app a id1\nweb w id2"
	)
	for _, tt := range []struct {
		name, file, running string
		want                bool
	}{
		{"the same values", services + "volumes:\n  data:\n", current, true},
		{"the shell had another value", services, "app old id1\nweb w id2", false},
		{"one replica differs", services, current + "\nweb old id3", false},
		{"the project is on another host", services, "", false},
		{"the name of a volume", services + "volumes:\n  data:\n    name: ${DATA}\n", current, false},
		{"an alias of it", "x-v: &v {name: $DATA}\n" + services + "volumes:\n  data: *v\n", current, false},
		{"a secret", services + "secrets:\n  s:\n    environment: TOKEN\n", current, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range map[string]string{"docker": standInDocker, "c.yaml": tt.file} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			t.Setenv("RUNNING", tt.running)

			var checker Checker
			r := &api.Recreation{Project: "wiki", Directory: dir, Files: []string{dir + "/c.yaml"}, Replicas: map[string]int{"app": 1, "web": 1}}
			for range 2 {
				if got := checker.Reproducible(r); got != tt.want {
					t.Errorf("got %t, want %t", got, tt.want)
				}
			}
			calls, _ := os.ReadFile(filepath.Join(dir, "docker.calls")) // it may not have run
			if strings.Count(string(calls), "--hash") > 1 {
				t.Errorf("the project was checked twice:\n%s", calls)
			}
		})
	}
}
