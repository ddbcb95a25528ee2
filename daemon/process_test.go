package daemon

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// run starts a shell in the pod as user nobody, and ends it with the test.
func (p *pod) run(script string) *exec.Cmd {
	p.n.t.Helper()
	c := exec.Command("/bin/bash", "-c", script)
	c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	p.n.must(in(p.ns, c.Start))
	p.n.t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	return c
}

// TestProcessBehindEdge: who opened a new connection, and one that is denied, is named by program and user; who had
// ended is called unknown.
func TestProcessBehindEdge(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, db := n.pod("web-1"), n.pod("db-1")
	d.add(web, db)
	db.serve(5432)
	stays := web.run(fmt.Sprintf("exec 3<>/dev/tcp/%s/5432; read -r a <&3; read -r b <&3", db.v4))
	db.udp(514)
	web.run(fmt.Sprintf("exec 3<>/dev/udp/%s/514; echo hello >&3; read -r a <&3; exit", db.v4))
	eventually(t, "processes of the new edges", func() error {
		g, err := d.client.Graph(ctx)
		n.must(err)
		named, got := 0, []string{}
		for _, e := range g.Edges {
			got = append(got, fmt.Sprintf("%s/%d by %+v", e.Protocol, e.Port, e.Process))
			if p := e.Process; p != nil && p.PID > 0 && strings.HasSuffix(p.Command, "/bash") && p.User == "nobody" {
				named++
			}
		}
		if named != 2 {
			return fmt.Errorf("want bash of nobody behind two edges: %q", got)
		}
		return nil
	})
	d.apply("enforce", api.File{Name: "db.yaml", Data: `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [{ports: [{port: 5432}]}]}
`})
	odd := web.run(fmt.Sprintf("exec 3<>/dev/tcp/%s/22", db.v4))
	a := d.wantAlert(alert.DeniedBy, "of the denied port", func(a alert.Alert) bool { return a.Port == 22 })
	if p := a.Client.Process; p == nil || p.PID != odd.Process.Pid || p.User != "nobody" {
		t.Errorf("process of the alert: %+v, want pid %d", p, odd.Process.Pid)
	}
	flows, err := d.client.Flows(ctx, api.FlowQuery{})
	n.must(err)
	found := false
	for _, f := range flows {
		found = found || f.Process != nil && f.Process.PID == stays.Process.Pid && f.Port == 5432
	}
	if !found {
		t.Errorf("no flow names pid %d: %+v", stays.Process.Pid, flows)
	}
}

// TestProgramBehindRepeatedDenial: the kernel logs only the call of the first program, and counts that of the second.
func TestProgramBehindRepeatedDenial(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	web, cart := n.pod("web-1"), n.pod("cart-1")
	d.add(web, cart)
	d.apply("", fixture.Allowing("cart", "nobody"))
	call := fmt.Sprintf("exec 3<>/dev/tcp/%s/22", cart.v4)
	web.run(call)
	d.wantAlert(alert.DeniedBy, "of the first program", func(a alert.Alert) bool { return a.Port == 22 && a.Severity != alert.High })

	dropped := web.run(`f=$(mktemp); cp /bin/bash $f; chmod +x $f; exec $f -c "rm $f; ` + call + `"`)
	eventually(t, "the second program", func() error {
		list, err := d.client.Alerts(ctx, string(alert.DeniedBy), 0)
		for _, raw := range list {
			var a alert.Alert
			if json.Unmarshal(raw, &a) == nil && a.Severity == alert.High && a.Client.Process.PID == dropped.Process.Pid {
				return nil
			}
		}
		return fmt.Errorf("got %s, %v; want a high alert for process %d", list, err, dropped.Process.Pid)
	})
}
