//go:build nomad

package runtime

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// nomadConfig keeps the agent on its node: it looks for no cloud, Consul, Vault, update or container engine.
const nomadConfig = `
data_dir = "DIR/nomad"
bind_addr = "127.0.0.1"
disable_update_check = true
advertise {
  http = "127.0.0.1"
  rpc  = "127.0.0.1"
  serf = "127.0.0.1"
}
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
server {
  enabled          = true
  bootstrap_expect = 1
}
client {
  enabled           = true
  servers           = ["127.0.0.1"]
  network_interface = "out"
  cpu_total_compute = 4000
  cni_path          = "DIR/plugins"
  cni_config_dir    = "DIR/net.d"
  options {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "raw_exec"
  }
}
plugin "raw_exec" {
  config { enabled = true }
}
`

const nomadJob = `
job "store" {
  group "chained" {
    network { mode = "cni/bh" }
    TASK
  }
  group "bridged" {
    network { mode = "bridge" }
    TASK
  }
}
`

const nomadTask = `task "call" {
  driver = "raw_exec"
  config {
    command = "busybox"
    args    = ["sh", "-c", "for i in $(seq 600); do echo $NOMAD_GROUP_NAME | busybox nc -w 1 192.0.2.1 9999; sleep 1; done"]
  }
}`

// TestNomad checks that a task group is one service, on a chained network and on Nomad's own bridge. It needs nomad in PATH.
func TestNomad(t *testing.T) {
	needs(t, "nomad", "iptables")
	n := newNode(t)
	if _, err := n.api.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "learn"}); err != nil {
		t.Fatal(err)
	}
	n.run("umount", "-l", "/sys/fs/cgroup") // on the node only; Nomad would create groups that outlive the test
	agent := n.spawn("nomad", "nomad", "agent", "-config", n.write("nomad.hcl", strings.ReplaceAll(nomadConfig, "DIR", n.dir)))
	job := n.write("store.nomad", strings.ReplaceAll(nomadJob, "TASK", nomadTask))
	n.awaitReady(agent, func() error {
		out, err := n.try("nomad", "node", "status", "-address", "http://127.0.0.1:4646")
		if !strings.Contains(out, "ready") {
			return fmt.Errorf("%s (%v)", out, err)
		}
		return nil
	})
	n.run("nomad", "job", "run", "-address", "http://127.0.0.1:4646", "-detach", job)

	n.eventually("a policy for each group", func() error {
		text, err := n.api.Generate(t.Context(), "store", "", "native")
		for _, group := range []string{"chained", "bridged"} {
			if !strings.Contains(text, "com.hashicorp.nomad.task_group_name: "+group) || n.world.heard(group) == 0 {
				return fmt.Errorf("no policy or call of %s: %s (%v)", group, text, err)
			}
		}
		return err
	})
	list, err := n.api.Workloads(t.Context())
	if err != nil || len(list) != 2 || !slices.ContainsFunc(list, func(w api.Workload) bool { return w.Service == "default/store-chained" && w.StartSeen }) {
		t.Errorf("workloads %+v, %v", list, err)
	}
	n.run("nomad", "job", "stop", "-address", "http://127.0.0.1:4646", "-detach", "store")
	for _, w := range list {
		n.wantGone(w.Namespace + "/" + w.Name)
	}
	n.wantQuiet()
}
