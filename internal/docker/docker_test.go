package docker

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/cni"
)

func write(t *testing.T, file, text string) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o755)); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestParseCall(t *testing.T) {
	for line, want := range map[string]string{
		"runc --root /r --log /l start abc":  "start abc runc --root /r --log /l",
		"runc --root /r delete --force abc":  "delete abc runc --root /r",
		"runc delete abc":                    "delete abc runc",
		"runc --root start create -b /b abc": "",
		"runc --version":                     "",
		"start abc":                          "",
		"start --force abc":                  "",
	} {
		verb, rt := parseCall(strings.Fields(line))
		if got := strings.TrimSpace(verb + " " + rt.id + " " + strings.Join(rt.command, " ")); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestUnsupportedSetups(t *testing.T) {
	for name, tt := range map[string]struct {
		args     []string
		settings settings
	}{
		"flag": {args: []string{"--default-runtime=crun"}},
		"snap": {args: []string{"--config-file", "/var/snap/docker/1/config/daemon.json"}},
		"shim": {settings: settings{"default-runtime": "io.containerd.kata.v2"}},
	} {
		if err := (&host{Daemon: &Daemon{args: tt.args}, settings: tt.settings}).checkRegistrable(); !errors.Is(err, ErrUnsupported) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for text, want := range map[string]string{"{\n\"a\": 1,\n}": "line 3", "[]": "line 1", "null": "one JSON object", "{} {}": "one JSON object"} {
		if _, err := parseSettings([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// TestUninstallWhileStopped checks daemon.json and the script after an uninstallation without a running dockerd.
func TestUninstallWhileStopped(t *testing.T) {
	const ours = `"default-runtime":"bulkhead","runtimes":{"bulkhead":{"path":"/s"}}`
	for name, tt := range map[string]struct{ original, current, runtime, want string }{
		"no file before":  {"", "{" + ours + "}", "runc", ""},
		"unchanged":       {"{ \"mtu\":  1400 }", `{"mtu":1400,` + ours + "}", "runc", "{ \"mtu\":  1400 }"},
		"edited since":    {"{}", `{"mtu":9007199254740993,` + ours + "}", "runc", "{\n  \"mtu\": 9007199254740993\n}\n"},
		"container needs": {"", "{" + ours + "}", "bulkhead", "{\n  \"runtimes\": {\n    \"bulkhead\": {\n      \"path\": \"/s\"\n    }\n  }\n}\n"},
	} {
		dir := t.TempDir()
		in := Installer{StateDir: dir, Out: io.Discard}
		b := backup{SettingsFile: write(t, dir+"/etc/daemon.json", tt.current), DataRoot: dir}
		if tt.original != "" {
			b.Original = []byte(tt.original)
		}
		record, _ := json.Marshal(b)
		write(t, in.backupFile(), string(record))
		write(t, dir+"/containers/1/config.v2.json", `{"Name":"/web"}`)
		write(t, dir+"/containers/1/hostconfig.json", `{"Runtime":"`+tt.runtime+`"}`)
		file := write(t, scriptFile(b.SettingsFile), string(registeredText(invocation{"/usr/bin/bulkhead-cni", dir, cni.DefaultConfig()}, "", []string{"runc"})))
		if err := in.unregister(context.Background()); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got, _ := os.ReadFile(b.SettingsFile); string(got) != tt.want {
			t.Errorf("%s: daemon.json is %q, want %q", name, got, tt.want)
		}
		left, _ := os.ReadFile(file)
		if strings.HasSuffix(string(left), "exec runc \"$@\"\n") != (tt.runtime == "bulkhead") || strings.Contains(string(left), "bulkhead-cni") {
			t.Errorf("%s: the script is %q", name, left)
		}
	}
}

// dockerd starts its plugins with the runtime that was the default at its own start.
func TestPluginsKeepTheScript(t *testing.T) {
	b := backup{DataRoot: t.TempDir(), Since: time.Now()}
	for started, want := range map[time.Duration]bool{-time.Hour: false, time.Hour: true} {
		if got := (Installer{Daemon: &Daemon{started: b.Since.Add(started)}}).pluginsNeedScript(b); got != want {
			t.Errorf("dockerd started %v after the installation: %v", started, got)
		}
	}
	write(t, b.DataRoot+"/plugins/1/config.json", "{}")
	if !(Installer{}).pluginsNeedScript(b) {
		t.Error("a plugin may outlive dockerd")
	}
}

// A plugin has a network namespace unless it asks for the host's, but no files among Docker's containers.
func TestPluginsStartWithoutRules(t *testing.T) {
	for namespace, starts := range map[string]bool{"plugins.moby": true, "plugins.moby-1000.1000": true, "moby": false} {
		bundle := filepath.Join(t.TempDir(), namespace, "id")
		write(t, filepath.Join(bundle, "config.json"), `{"linux": {"namespaces": [{"type": "network"}]}}`)
		if _, own, err := readBundle(bundle, "id", t.TempDir()); own || (err == nil) != starts {
			t.Errorf("%s: own network %v, error %v", namespace, own, err)
		}
	}
}

func TestReloadsSafely(t *testing.T) {
	for version, want := range map[string]bool{
		"20.10.24+dfsg1": true, "27.5.1": true, "28.0.0": false, "28.5.2": false, "29.2.1": false, "29.3.0": true, "30.0.0": true, "dev": false,
	} {
		if got := (info{ServerVersion: version}).reloadsSafely(); got != want {
			t.Errorf("%s: got %v", version, got)
		}
	}
}
