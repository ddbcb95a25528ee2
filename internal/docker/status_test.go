package docker

import (
	"os"
	"path/filepath"
	"testing"
)

// After an upgrade from v0.4.0, containers still name the registered runtime. They work as long as its entry exists.
func TestRegisteredRuntimeIsOnlyRisk(t *testing.T) {
	h := &host{Daemon: &Daemon{args: []string{"dockerd", "--config-file", filepath.Join(t.TempDir(), "daemon.json")}}}
	h.settings = settings{}
	h.settings.register(h.scriptFile())
	h.active.Runtimes = h.settings.runtimes()
	if err := os.WriteFile(h.scriptFile(), nil, 0o700); err != nil {
		t.Fatal(err)
	}
	var c container
	c.HostConfig.Runtime = runtimeName
	want := func(level Level) {
		t.Helper()
		if got := h.checkRegistration([]container{c}); len(got) != 1 || got[0].Level != level {
			t.Errorf("default runtime %s: got %+v, want one finding of level %d", h.active.DefaultRuntime, got, level)
		}
	}

	for _, h.active.DefaultRuntime = range []string{runtimeName, "runc"} {
		want(Risk)
	}
	h.settings.unregister()
	want(Failure)
}
