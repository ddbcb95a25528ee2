package daemon

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/dockertest"
)

// TestRestartIsNoFirstStart verifies that only a container which ran before the installation counts as only restarted.
func TestRestartIsNoFirstStart(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	_, socket := n.engine("docker")
	before := time.Now().Add(-time.Hour)
	d := n.start(`podman: ""`, socket)

	start := func(name, service string, created time.Time, ranBefore bool) {
		req := n.pod(name).request("ADD")
		req.IfName, req.Network, req.Interfaces, req.Labels, req.Args = "all", "", nil, nil, nil
		labels := dockertest.Object{"com.docker.compose.project": "shop", "com.docker.compose.service": service}
		container := dockertest.Object{"Name": "/" + name, "Config": dockertest.Object{"Labels": labels}, "Created": created, "HasBeenStartedBefore": ranBefore}
		config, err := json.Marshal(dockertest.Object{"docker": container})
		n.must(err)
		req.RuntimeConfig = config
		d.cni(req)
	}
	start("old-1", "old", before, true)
	start("idle-1", "idle", before, false)
	start("crashed-1", "crashed", time.Now(), true)
	start("scaled-1", "scaled", before, true)
	start("scaled-2", "scaled", time.Now(), false)

	learning, err := d.client.Learning(ctx)
	n.must(err)
	for _, s := range learning.Services {
		if !s.StartSeen || s.OnlyRestarted != (s.Service == "default/shop-old") {
			t.Errorf("got %+v", s)
		}
	}
	if len(learning.Services) != 4 {
		t.Errorf("got %+v, want 4 services", learning.Services)
	}
}

// TestAdoptedContainerRestarts verifies the advice for a container that was running before the daemon, from the moment
// at which it is adopted, and that the next daemon still knows that its first start was missed.
func TestAdoptedContainerRestarts(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	engine, socket := n.engine("docker")
	php := n.pod("php-1")
	main := exec.Command("ip", "netns", "exec", php.nsName, "sleep", "1000")
	n.must(main.Start())
	t.Cleanup(func() {
		_ = main.Process.Kill()
		_ = main.Wait()
	})
	eventually(t, "the container's process", func() error {
		if path, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", main.Process.Pid)); err != nil || filepath.Base(path) == "ip" {
			return fmt.Errorf("it runs %q, %v", path, err)
		}
		return nil
	})
	container := func(id, service, network string) dockertest.Object {
		labels := dockertest.Object{
			"com.docker.compose.project": "wiki", "com.docker.compose.service": service,
			"com.docker.compose.project.working_dir": "/w", "com.docker.compose.project.config_files": "c.yaml",
		}
		return dockertest.Object{
			"Id": id, "Name": "/" + service + "-1", "Config": dockertest.Object{"Labels": labels}, "HostConfig": dockertest.Object{"NetworkMode": network},
			"State": dockertest.Object{"Running": true, "Pid": main.Process.Pid, "StartedAt": time.Now().Add(-time.Hour)},
		}
	}
	engine.Set(php.id, container(php.id, "php", "bridge"))
	engine.Set("web", container("web", "web", "container:"+php.id))
	d := n.start(`podman: ""`, socket)

	var w api.Workload
	eventually(t, "the adoption", func() (err error) {
		if w, err = d.workload(php.id); err == nil && w.Engine == "" {
			err = fmt.Errorf("it has not ended: %+v", w)
		}
		return err
	})
	if w.Restart != "docker restart php-1 && docker restart web-1" || w.Recreation == nil || fmt.Sprint(w.Recreation.Replicas) != "map[php:1 web:1]" {
		t.Errorf("got %q and %+v, want both containers", w.Restart, w.Recreation)
	}

	engine.Set(php.id, nil)
	d.cni(php.request("DEL"))
	d.stop()
	d = n.start(`podman: ""`, socket)
	d.cni(php.request("ADD"))
	learning, err := d.client.Learning(ctx)
	n.must(err)
	if !slices.ContainsFunc(learning.Services, func(s api.ServiceLearning) bool { return s.StartSeen && s.OnlyRestarted }) {
		t.Errorf("got %+v, want a service that was only restarted", learning.Services)
	}
}
