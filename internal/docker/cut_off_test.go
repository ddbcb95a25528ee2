package docker

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

func TestCutOffContainers(t *testing.T) {
	roottest.Need(t)
	elsewhere := exec.Command("sleep", "1000")
	elsewhere.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := elsewhere.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = elsewhere.Process.Kill()
		_ = elsewhere.Wait()
	})
	at := func(name, network string, pid int) container {
		c := container{ID: "id-" + name, Name: "/" + name}
		c.State.Running, c.State.Pid, c.HostConfig.NetworkMode = pid != 0, pid, network
		return c
	}
	web, log := at("web", "container:id-php", os.Getpid()), at("log", "container:web", os.Getpid())

	for name, tt := range map[string]struct {
		all    []container
		remedy string
	}{
		"intact":           {[]container{at("php", "bridge", os.Getpid()), web, log}, ""},
		"a stopped sharer": {[]container{at("web", "container:id-php", 0)}, ""},
		"restarted":        {[]container{at("php", "bridge", elsewhere.Process.Pid), web, log}, "docker restart web && docker restart log"},
		"stopped":          {[]container{at("php", "bridge", 0), web}, "docker start php && docker restart web"},
		"removed":          {[]container{web}, recreateByHand},
	} {
		got := checkCutOff(tt.all)
		if tt.remedy == "" && len(got) == 0 {
			continue
		}
		if len(got) != 1 || got[0].Remedy != tt.remedy || !strings.HasPrefix(got[0].Text, "web: has no network") {
			t.Errorf("%s: got %+v, want the remedy %q", name, got, tt.remedy)
		}
	}
}
