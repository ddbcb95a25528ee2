package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	nri "github.com/containerd/nri/pkg/api"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

func (n *node) files() downtime.Files { return downtime.Files(filepath.Join(n.dir, "api.sock")) }

// useSwitch runs "bulkheadd switch" with a broken configuration.
func (n *node) useSwitch(flags ...string) (string, error) {
	broken := filepath.Join(n.dir, "broken.yaml")
	n.must(os.WriteFile(broken, []byte("defaultMode: typo"), 0o600))
	p := n.spawn(broken, append([]string{"switch", "--socket", string(n.files()), "--who", "alice"}, flags...)...)
	err := p.ended()
	return p.out.String(), err
}

func (n *node) mustSwitch(flags ...string) {
	n.t.Helper()
	if out, err := n.useSwitch(flags...); err != nil {
		n.t.Fatalf("%v: %s", err, out)
	}
}

// awaitSwitch waits until the daemon has the switch on or off.
func (p *process) awaitSwitch(on bool) (s api.Status) {
	p.n.t.Helper()
	eventually(p.n.t, "the emergency switch", func() (err error) {
		if s, err = p.client.Status(ctx); err == nil && (s.Emergency != nil) != on {
			err = fmt.Errorf("got %+v, want on: %t", s.Emergency, on)
		}
		return err
	})
	return s
}

func (p *process) awaitAlertWith(kind string, parts ...string) {
	p.n.t.Helper()
	eventually(p.n.t, "an alert of the kind "+kind, func() error {
		list, err := p.client.Alerts(ctx, kind, 0)
		text := fmt.Sprintf("%s", list)
		if err == nil && slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
			err = fmt.Errorf("got %s, want %q", text, parts)
		}
		return err
	})
}

func TestSwitchWithoutDaemon(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name         string
		held, frozen bool
	}{{"killed", true, false}, {"killed without a holder", false, false}, {"frozen", true, true}, {"frozen without a holder", false, true}} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			lines := []string{"defaultMode: enforce", "onDeny: Reject", `holder: ""`}
			if tt.held {
				lines[2] = "holder: " + n.holder()
			}
			d, cart, bad := n.victim(lines...)
			d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
			if tt.frozen {
				n.must(d.cmd.Process.Signal(syscall.SIGSTOP))
			} else {
				d.kill()
			}
			n.must(bad.isDenied(cart.v4, 8080))
			n.files().NoteStart("shop/late-1", errors.New("bulkheadd is unreachable"))

			n.mustSwitch()
			open, err := bad.dial(cart.v4, 8080)
			n.must(err)
			defer open.Close()
			if !n.files().SwitchIsOn() {
				t.Error("containers cannot start")
			}

			if tt.frozen && tt.held {
				n.must(d.cmd.Process.Signal(syscall.SIGCONT))
			} else {
				_ = d.ended() // a frozen one was killed, because it owned the tables
				d = n.start(lines...)
			}
			if s := d.awaitSwitch(true); s.Emergency.Who != "alice" {
				t.Errorf("the switch is that of %q, want alice", s.Emergency.Who)
			}
			n.must(bad.reaches(cart.v4, 8080))
			d.awaitAlertWith("daemon-down", "1 start was refused: shop/late-1", "alice removed all rules")
			audit, err := d.client.Audit(ctx, 0)
			if !slices.ContainsFunc(audit, func(e api.AuditEntry) bool { return e.Who == "alice" && e.From == "without the daemon" }) {
				t.Errorf("the audit log lacks the switch: %+v, %v", audit, err)
			}

			d.do(api.ApplyRequest{Do: api.DoLift})
			d.kill()
			if n.files().SwitchIsOn() {
				t.Error("containers start without the daemon after the lift")
			}
			n.start(lines...).awaitSwitch(false)
			n.must(bad.isDenied(cart.v4, 8080))
		})
	}
}

func TestSwitchLiftedWithoutDaemon(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	lines := []string{"defaultMode: enforce", "onDeny: Reject"}
	d, cart, bad := n.victim(lines...)
	d.apply("", api.File{Name: "cart.yaml", Data: fixture.CartOnly})

	n.mustSwitch() // a daemon that answers takes it
	d.awaitSwitch(true)
	d.do(api.ApplyRequest{Mode: "enforce", Services: []string{"shop/cart"}})
	if n.files().SwitchIsOn() {
		t.Error("containers start without the daemon although a service enforces")
	}
	d.do(api.ApplyRequest{Mode: "default", Services: []string{"shop/cart"}})
	d.kill()
	if !n.files().SwitchIsOn() {
		t.Error("containers do not start after a crash under the switch")
	}

	n.mustSwitch("--lift")
	if n.files().SwitchIsOn() {
		t.Error("containers start without the daemon after the lift")
	}
	n.start(lines...).awaitSwitch(false)
	n.must(bad.isDenied(cart.v4, 8080))
}

func TestSwitchWithoutDaemonInCluster(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	b.add(l.nodes[1].routed("cart-1"))
	a.knows("cart-1")

	// The returning daemon spreads the switch.
	b.kill()
	l.nodes[1].mustSwitch()
	b = l.start(1)
	b.awaitSwitch(true)
	a.awaitSwitch(true)
	a.awaitEmergencies(1, 0)

	// A lift on another node outranks an earlier request. A kill could lose the alert, if b has just raised it.
	b.stop()
	l.nodes[1].mustSwitch()
	s, err := a.client.Status(api.WithScope(ctx, api.Scope{Node: api.AllNodes}))
	if err != nil || len(s.Down) != 1 || s.Down[0].Workloads != 1 {
		t.Errorf("the nodes without a daemon are %+v, %v; want one with one workload", s.Down, err)
	}
	a.do(api.ApplyRequest{Do: api.DoLift})

	// No daemon waits for the others at its start. The request is in force and reported until the lift arrives.
	a.n.must(a.cmd.Process.Signal(syscall.SIGSTOP))
	defer a.cmd.Process.Signal(syscall.SIGCONT)
	b = l.start(1)
	b.awaitSwitch(true)
	a.n.must(a.cmd.Process.Signal(syscall.SIGCONT))
	b.awaitSwitch(false)
	a.awaitSwitch(false)
	a.awaitEmergencies(0, 2)
}

func TestSwitchWithoutDaemonRespectsSigning(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.must(n.files().PutSettings(downtime.Settings{SignedOnly: true}))
	if out, err := n.useSwitch(); err == nil || !strings.Contains(out, "without a signature") || n.files().SwitchIsOn() {
		t.Errorf("got %v: %s; want a refusal", err, out)
	}
}

func TestPodThatOnlyTheAPIListsIsAdopted(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	server.Apply(t, onlyFriends) // on another watch, it could arrive after the pod
	d := n.start(key, "defaultMode: enforce", "onDeny: Reject")
	cart, bad := n.pod("cart-1"), n.pod("bad-1")
	cart.serve(8080)
	server.Apply(t, strings.Replace(cart.object("cart"), "phase: Pending", fmt.Sprintf("phase: Running, podIP: %s", cart.v4), 1))
	eventually(t, "the rules of cart-1", func() error {
		list, err := d.client.Workloads(ctx)
		if !slices.ContainsFunc(list, func(w api.Workload) bool { return w.Name == "cart-1" && !w.Applied.IsZero() }) {
			return fmt.Errorf("got %+v, %v", list, err)
		}
		return nil
	})
	n.must(bad.isDenied(cart.v4, 8080))
}

func TestNRIPodWithoutNamespaces(t *testing.T) {
	t.Parallel()
	r, start, cart := nriNode(t)
	n, d := r.n, start()
	d.add(cart)

	bad := n.pod("bad-1")
	sandbox := bad.nriSandbox()
	sandbox.Linux, sandbox.Ips = nil, []string{bad.v4.String()}
	n.must(r.runPod(ctx, sandbox))
	n.must(bad.isDenied(cart.v4, 8080))

	sandbox.Id, sandbox.Name, sandbox.Ips = "lost", "lost-1", []string{"192.0.2.9"}
	if err := r.runPod(ctx, sandbox); err == nil {
		t.Error("a pod whose namespace is not found may start")
	}
	eventually(t, "the failing start in the status", func() error {
		s, err := d.client.Status(ctx)
		if err == nil && (len(s.FailingStarts) != 1 || s.FailingStarts[0].Name != "shop/lost-1") {
			err = fmt.Errorf("got %+v", s.FailingStarts)
		}
		return err
	})
}

// The daemon does not find the namespace of these pods, so it cannot give them rules.
func TestNRIKeepsQuarantineUnderSwitch(t *testing.T) {
	t.Parallel()
	r, start, cart := nriNode(t)
	n, d := r.n, start()
	d.add(cart)
	d.quarantine(t, api.QuarantineRequest{Services: []string{"shop/cart"}})
	n.mustSwitch()
	d.awaitSwitch(true)

	run := func(name string) error {
		return r.runPod(ctx, &nri.PodSandbox{Id: name, Name: name, Namespace: "shop", Ips: []string{"192.0.2.9"}})
	}
	n.must(run("web-2"))
	if err := run("cart-2"); err == nil || !strings.Contains(err.Error(), "shop/cart-2 is in quarantine") {
		t.Errorf("a new replica: got %v, want a refusal that names the quarantine", err)
	}
}

func TestAdoptOnAnotherNode(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	b.add(l.nodes[1].routed("cart-1"))
	a.knows("cart-1")

	var coverage api.Coverage
	all := api.WithScope(ctx, api.Scope{Node: api.AllNodes, Report: func(c api.Coverage) { coverage = c }})
	if _, err := a.client.Adopt(all, api.AdoptRequest{All: true}); err != nil || coverage.Answered != 2 {
		t.Errorf("adopt covers %+v, %v; want both nodes", coverage, err)
	}
	audit, err := b.client.Audit(ctx, 0)
	if !slices.ContainsFunc(audit, func(e api.AuditEntry) bool { return e.Action == "adopt" && e.Who != "" && e.From == "gossip" }) {
		t.Errorf("the other node's audit log lacks the adoption: %+v, %v", audit, err)
	}

	coverage = api.Coverage{}
	if _, err := a.client.Names(all); err != nil || coverage.Answered != 2 {
		t.Errorf("names covers %+v, %v; want both nodes", coverage, err)
	}
}

// awaitEmergencies waits until the daemon lists so many alerts about the switch, and returns the open ones.
func (p *process) awaitEmergencies(open, closed int) (list []alert.Alert) {
	p.n.t.Helper()
	eventually(p.n.t, "the alerts about the switch", func() error {
		all, err := p.client.Alerts(ctx, string(alert.Emergency), 0)
		list = nil
		for _, raw := range all {
			var a alert.Alert
			if err = errors.Join(err, json.Unmarshal(raw, &a)); err == nil && a.Details.Acked.IsZero() {
				list = append(list, a)
			}
		}
		if err == nil && (len(list) != open || len(all) != open+closed) {
			err = fmt.Errorf("got %s, want %d open and %d closed", all, open, closed)
		}
		return err
	})
	return list
}

func TestSwitchAlertStaysOpenUntilTheLift(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	n.mustSwitch()
	a := d.awaitEmergencies(1, 0)[0]
	if a.Severity != alert.High || !strings.Contains(a.Reason, "alice") {
		t.Errorf("got a %s alert: %s; want a high one that names alice", a.Severity, a.Reason)
	}
	if marked, err := d.client.MarkAlert(ctx, api.AlertMark{ID: a.ID, Ack: true}); err != nil || marked.StaysOpen == "" {
		t.Errorf("acknowledging it: got %+v, %v; want a success that says why it stays open", marked, err)
	}
	d.awaitEmergencies(1, 0)

	d.kill()
	d = n.start("defaultMode: enforce")
	if again := d.awaitEmergencies(1, 0)[0]; again.ID != a.ID {
		t.Errorf("the alert has the ID %s after a restart, want %s", again.ID, a.ID)
	}
	d.do(api.ApplyRequest{Do: api.DoLift})
	d.awaitEmergencies(0, 1)

	d.do(api.ApplyRequest{Do: api.DoRollback})
	d.awaitEmergencies(1, 1)
	d.kill()
	n.mustSwitch("--lift")
	d = n.start("defaultMode: enforce")
	n.mustSwitch("--who", "bob") // it may be lifted before its alert is listed
	d.do(api.ApplyRequest{Do: api.DoLift})
	eventually(t, "the end of all alerts", func() error {
		list, err := d.client.Alerts(ctx, string(alert.Emergency), 0)
		if text := fmt.Sprintf("%s", list); err == nil && (!strings.Contains(text, "bob") || strings.Count(text, `"acked"`) != len(list)) {
			err = errors.New(text)
		}
		return err
	})
}

func TestSwitchFailsIfContainersStayStopped(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.start("docker: " + filepath.Join(n.dir, "no-docker.sock")).kill()
	notes := string(n.files()) + ".refused"
	n.must(os.Mkdir(notes, 0o700))
	n.must(os.WriteFile(filepath.Join(notes, "0123456789abcdef"), nil, 0o600))
	if out, err := n.useSwitch(); err == nil || !strings.Contains(out, `"notStarted":["0123456789ab"]`) || !n.files().SwitchIsOn() {
		t.Errorf("got %v: %s; want the switch on, and a failure that names the container", err, out)
	}
}
