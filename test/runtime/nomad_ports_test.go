//go:build nomad

package runtime

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// nomadPortsJob has servers on both kinds of network, with and without a fixed port. The client finds them through
// Nomad's service discovery, and records their answers in DIR/answers.
const nomadPortsJob = `
job "store" {
  meta { release = "1" }
  dynamic "group" {
    for_each = { db = ["cni/ports", 6379], cache = ["cni/ports", 0], queue = ["bridge", 0] }
    labels   = [group.key]
    content {
      network {
        mode = group.value[0]
        port "main" { to = group.value[1] }
      }
      service {
        name     = group.key
        provider = "nomad"
        port     = "main"
      }
      task "serve" {
        driver = "raw_exec"
        config {
          command = "busybox"
          args    = ["sh", "-c", "exec busybox nc -ll -p $NOMAD_PORT_main -e echo $NOMAD_GROUP_NAME-$NOMAD_META_release"]
        }
      }
    }
  }
  group "web" {
    network { mode = "cni/ports" }
    task "call" {
      driver = "raw_exec"
      template {
        destination = "local/servers"
        change_mode = "noop"
        data        = "{{range nomadServices}}{{range nomadService .Name}}{{.Address}} {{.Port}}\n{{end}}{{end}}"
      }
      config {
        command = "busybox"
        args = ["sh", "-c",
          "for i in $(seq 600); do while read s; do sleep .3 | busybox nc -w 1 $s; done <local/servers >>DIR/answers; sleep .3; done"]
      }
    }
  }
}
`

// nomadMarkerJob shows that an agent has restored its allocations, because it takes new ones only then.
const nomadMarkerJob = `
job "marker" {
  type = "batch"
  task "write" {
    driver = "raw_exec"
    config {
      command = "busybox"
      args    = ["touch", "DIR/marker"]
    }
  }
}
`

// TestNomadPorts checks that generated policy outlasts a deployment with new ports, and that allocations outlast a restart
// of the agent while the daemon is down.
func TestNomadPorts(t *testing.T) {
	needs(t, "nomad", "iptables")
	n := newNode(t)
	n.write("net.d/ports.conflist", fmt.Sprintf(`{"cniVersion": "1.0.0", "name": "ports", "plugins": [
  {"type": "bridge", "bridge": "ports0", "isGateway": true, "ipMasq": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": %q, "ranges": [[{"subnet": "10.88.9.0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
  {"type": "portmap", "snat": true, "capabilities": {"portMappings": true}},
  {"type": "bulkhead-cni", "socket": %q, "capabilities": {"portMappings": true}}]}`, n.path("ipam"), n.path("api.sock")))
	job := strings.ReplaceAll(nomadPortsJob, "DIR", n.dir)
	agent := n.runNomad(job)
	n.wantAnswers("db-1", "cache-1", "queue-1")

	var policies string
	n.eventually("rules for all servers", func() (err error) {
		policies, err = n.api.Generate(t.Context(), "store", "", "native")
		_, web, _ := strings.Cut(policies, "name: store-web")
		if err == nil && (!strings.Contains(web, "port: 6379") || !strings.Contains(web, "name: cache") || !strings.Contains(web, "name: queue")) {
			err = fmt.Errorf("%s", policies)
		}
		return err
	})
	if _, err := n.api.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "store", Data: policies}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.api.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "enforce"}); err != nil {
		t.Fatal(err)
	}
	n.submit(strings.Replace(job, `release = "1"`, `release = "2"`, 1))
	n.wantAnswers("db-2", "cache-2", "queue-2")

	const networks = "stat -L -c '%n %i' /run/netns/*-*; cat /proc/net/dev | cut -d: -f1"
	n.eventually("the end of the first release", func() error {
		if list, err := n.api.Workloads(t.Context()); err != nil || len(list) != 4 {
			return fmt.Errorf("%+v, %v", list, err)
		}
		return nil
	})
	before := n.run("sh", "-c", networks)
	n.stopDaemon()
	agent.stop(t, unix.SIGTERM)
	n.startNomad()
	n.submit(strings.ReplaceAll(nomadMarkerJob, "DIR", n.dir))
	n.eventually("an allocation of the restarted agent", func() error { _, err := os.Stat(n.path("marker")); return err })
	n.write("answers", "")
	n.wantAnswers("db-2", "cache-2", "queue-2")
	if after := n.run("sh", "-c", networks); after != before {
		t.Errorf("the agent replaced networks: before\n%s\nafter\n%s", before, after)
	}
	n.startDaemon()
}

func (n *node) wantAnswers(want ...string) {
	n.t.Helper()
	n.eventually("the answers "+strings.Join(want, ", "), func() error {
		text, err := os.ReadFile(n.path("answers"))
		got := slices.Compact(slices.Sorted(strings.FieldsSeq(string(text))))
		if slices.ContainsFunc(want, func(answer string) bool { return !slices.Contains(got, answer) }) {
			return fmt.Errorf("got %q (%v)", got, err)
		}
		return nil
	})
}
