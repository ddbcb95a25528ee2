package restart

import (
	"os"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestReproducible(t *testing.T) {
	t.Setenv("PATH", "") // so Compose confirms nothing
	const env = "# secrets\nexport TAG=1\nKEY='a$b'\nURL=http://$HOST\n"
	const app = "services:\n  app:\n    "
	for text, want := range map[string]bool{
		app + "command: pip install x && echo $$HOME $(date)\n# $NOTE":               true,
		app + "image: ${COMPOSE_PROJECT_NAME}-a\n    environment: [A=b]":             true,
		app + "environment:\n    - A=b # c\n    - 'A=b, c'\n    cap_add:\n    - ALL": true,
		app + "env_file: app.env":                                            true,
		app + "env_file:\n    - app.env\n    tty: true":                      true,
		app + "environment:\n      A: b\n      C: |\n        text\n    tty:": true,
		app + "network_mode: service:vpn":                                    true,
		"x-a: &a\n  image: a\n  ports:\n    - 80\n" + app + "<<: *a":         true,
		"x-e: &e\n  A: b\n" + app + "environment: *e":                        true,
		"services: {app: {image: a}}":                                        true,

		app + "environment:\n      PASSWORD: ${PASSWORD:-default}":     false,
		app + "image: a:${TAG:-$OTHER}":                                false,
		app + "volumes: [./data-${TAG}:/data]":                         false,
		app + "env_file: [app.env, .env]":                              false,
		app + "env_file: bare.env":                                     false,
		app + "env_file:\n    - path: bare.env\n      required: false": false,
		app + "deploy:\n      replicas: 3":                             false,
		app + "image: $URL":                                            false,
		app + "environment: [A=b, PASSWORD]":                           false,
		app + "environment: [\n      A=b, PASSWORD,\n    ]":            false,
		app + "environment:\n    - A=b\n    - http_proxy":              false,
		app + "environment:\n      PASSWORD:\n      A: b":              false,
		app + "environment:\r\n      PASSWORD: null\r\n":               false,
		"x-e: &e\n  PASSWORD:\n" + app + "environment: *e":             false,
		"services: {app: {environment: [PASSWORD]}}":                   false,
		app + "tty: true\nsecrets:\n  s:\n    environment: TOKEN":      false,
		app + "volumes: [~/data:/data]":                                false,
		app + "extends: {file: base.yaml, service: base}":              false,
		"include: [more.yaml]\n" + app:                                 false,
		app + "network_mode: 'container:vpn'":                          false,
		app + "tty: true\n  debug:\n    pid: service:app":              false,
		"services:\n  new-app:\n    image: a":                          false,
	} {
		dir := t.TempDir()
		for name, content := range map[string]string{"c.yaml": text, ".env": env, "app.env": "# db\nA=b\n", "bare.env": "TOKEN\n"} {
			if err := os.WriteFile(dir+"/"+name, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		r := &api.Recreation{Directory: dir, Files: []string{dir + "/c.yaml"}, Replicas: map[string]int{"app": 1}}
		if got := new(Checker).Reproducible(r); got != want {
			t.Errorf("%s: got %t", text, got)
		}
		if old := (api.Recreation{Directory: dir, Files: r.Files, Replicas: r.Replicas, Version: "1.29.2"}); new(Checker).Reproducible(&old) {
			t.Errorf("%s: reproducible with Compose 1", text)
		}
		if r.EnvFiles = []string{dir + "/gone.env"}; new(Checker).Reproducible(r) {
			t.Errorf("%s: reproducible without its env file", text)
		}
	}
}
