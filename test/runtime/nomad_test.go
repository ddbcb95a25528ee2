//go:build nomad

package runtime

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// nomadConfig keeps the agent on its node: it looks for no cloud, Consul, Vault or update.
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
client {
  servers           = ["127.0.0.1"]
  network_interface = "out"
  cpu_total_compute = 4000
  cni_path          = "DIR/plugins"
  cni_config_dir    = "DIR/net.d"
  options {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "raw_exec,docker"
  }
}
plugin "docker" {
  config {
    endpoint    = "unix://DIR/docker.sock"
    infra_image = "pause:1"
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
	n.runNomad(strings.ReplaceAll(nomadJob, "TASK", nomadTask))

	n.eventually("a policy for each group", func() error {
		text, err := n.api.Generate(t.Context(), "store", "", "native")
		for _, group := range []string{"chained", "bridged"} {
			if !strings.Contains(text, "com.hashicorp.nomad.task_group_name: "+group) || n.world.received(group) == 0 {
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

// nomadDockerJob has a resolver of its own.
const nomadDockerJob = `
job "store" {
  group "pay" {
    network {
      mode = "bridge"
      dns { servers = ["192.0.2.2"] }
    }
    task "call" {
      driver = "docker"
      config {
        image   = "bb:1"
        command = "/bin/sh"
        args    = ["-c", "for i in $(seq 600); do echo pay | nc -w 1 api.payments.example 9999; sleep 1; done"]
      }
    }
  }
}
`

// TestNomadDocker checks that the containers of an allocation are one workload, and that its dns block counts.
func TestNomadDocker(t *testing.T) {
	needs(t, "nomad")
	d := newDocker(t)
	d.useDefaultPaths()
	d.plugin("install")
	d.resolver()
	d.docker("import", "--change", `CMD ["/bin/sleep", "1000"]`, d.writeRootfs(), "pause:1")
	d.runNomad(nomadDockerJob)
	d.eventually("the name in the generated policy", func() error {
		text, err := d.api.Generate(t.Context(), "store", "", "native")
		if !strings.Contains(text, "dnsName: api.payments.example") {
			return fmt.Errorf("%s (%v)", text, err)
		}
		return nil
	})
	if list, err := d.api.Workloads(t.Context()); err != nil || len(list) != 1 || list[0].Service != "default/store-pay" {
		t.Errorf("workloads %+v, %v", list, err)
	}
	d.wantQuiet()
}

// runNomad starts a server, a client agent and a job, which learns. It returns the client agent.
func (n *node) runNomad(job string) *process {
	if _, err := n.api.SetMode(n.t.Context(), api.ServiceMode{Service: "*", Mode: "learn"}); err != nil {
		n.t.Fatal(err)
	}
	n.run("mount", "--make-rshared", "/")
	config := n.write("nomad.hcl", strings.ReplaceAll(nomadConfig, "DIR", n.dir))
	server := n.spawn("nomad-server", "nomad", "agent", "-config", config, "-server", "-bootstrap-expect", "1", "-data-dir", n.path("server"))
	n.awaitNomad(server, "active", "operator", "root", "keyring", "list")
	agent := n.startNomad()
	n.submit(job)
	return agent
}

func (n *node) submit(job string) {
	n.run("nomad", "job", "run", "-address", "http://127.0.0.1:4646", "-detach", n.write("job.nomad", job))
}

func (n *node) startNomad() *process {
	// The agent sees no cgroups, because it would create groups that outlive the test. It shares its other mounts.
	const start = "mount --make-rprivate /sys; umount -l /sys/fs/cgroup; exec nomad agent -client -config $0 -config $1"
	ports := n.write("ports.hcl", "ports { http = 4656 }")
	agent := n.spawn("nomad", "unshare", "--mount", "--propagation", "unchanged", "sh", "-ec", start, n.path("nomad.hcl"), ports)
	n.awaitNomad(agent, "ready", "node", "status")
	return agent
}

// awaitNomad waits until a query of the server prints a word.
func (n *node) awaitNomad(p *process, word string, query ...string) {
	n.awaitReady(p, func() error {
		out, err := n.try(slices.Concat([]string{"nomad"}, query, []string{"-address", "http://127.0.0.1:4646"})...)
		if !strings.Contains(out, word) {
			return fmt.Errorf("%s (%v)", out, err)
		}
		return nil
	})
}
