package alert

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A dropped program that repeats an ordinary call must not vanish in the alert for that call, even an acknowledged one.
func TestDroppedProgramEscalates(t *testing.T) {
	d := newDenials()
	own := Party{Service: "shop/web", Process: &flow.Process{Command: "/bin/app"}}
	d.deny(own, 80)
	if a := d.List()[0]; a.Severity != Medium || len(a.Subjects()) != 1 {
		t.Fatalf("got %+v, want a medium alert about one call", a)
	}
	d.Ack(d.List()[0].ID)
	d.now = d.now.Add(time.Second)

	d.deny(Party{Service: "shop/web", Process: &flow.Process{Command: "/tmp/x", NotInImage: program.Written}}, 80)
	d.deny(own, 80)
	a := d.List()[0]
	if a.Severity != High || !a.Details.Acked.IsZero() || a.Client.Process.Command != "/tmp/x" || strings.Count(a.Reason, "written after") != 1 {
		t.Errorf("got %+v, want an open, high alert that says why", a)
	}

	// The call and the programs are decided separately.
	if got := a.Only(program.Subject).Details; len(got.Edges) > 0 || !slices.Equal(got.Changes, []string{program.Usual}) {
		t.Errorf("%s selects %+v", program.Subject, got)
	}
	if got := a.Only("shop/db:TCP/80").Details; len(got.Edges) != 1 || len(got.Changes) > 0 {
		t.Errorf("the call selects %+v", got)
	}
}

// allowedCall returns the case of a dropped program on a call that web has learned and may make.
func allowedCall(t *testing.T, at time.Time, command string, port uint16) Case {
	view := shop(t)
	allow := policy.SideDecision{Verdict: policy.Allow, Isolated: true}
	return Case{
		Record: flow.Record{Time: at, Event: flow.NewConnection, Direction: policy.Egress,
			Protocol: identity.TCP, Port: port, Verdict: policy.Allow},
		Client:     view.Peer(view.Workload("id-web-1").Addrs[0]),
		Server:     view.Peer(view.Workload("id-db-1").Addrs[0]),
		Decision:   policy.Decision{Verdict: policy.Allow, Egress: allow, Ingress: allow},
		ClientMode: policy.Enforce,
		ServerMode: policy.Enforce,
		Known:      true,
		Process:    &flow.Process{Command: command, NotInImage: program.Written},
	}
}

func TestDroppedProgramOnAllowedCall(t *testing.T) {
	d := newDenials()
	call := func(command string, port uint16) (open []Alert) {
		d.Add(*new(Judge).Judge(allowedCall(t, d.now, command, port)), policy.Egress)
		d.now = d.now.Add(time.Hour)
		d.Due()
		return slices.DeleteFunc(d.List(), func(a Alert) bool { return !a.Details.Acked.IsZero() })
	}
	d.Add(*new(Judge).Judge(allowedCall(t, d.now, "/tmp/x", 5433)), policy.Egress)
	a := call("/tmp/x", 5432)[0]
	var purposes []advice.Purpose
	for _, x := range a.Details.Advice {
		purposes = append(purposes, x.Purpose)
	}
	if a.Severity != High || !slices.Equal(purposes, []advice.Purpose{advice.Quarantine, advice.Record}) {
		t.Errorf("got a %s alert with the advice %v, want a high one that decides no call", a.Severity, a.Details.Advice)
	}
	if want := "shop/web makes 2 calls: let through; the program was not in the image"; a.Title != want {
		t.Errorf("got the title %q, want %q", a.Title, want)
	}

	// An acknowledgement covers the program that it has shown, and no other.
	for _, next := range []string{"/tmp/y", "/tmp/z"} {
		d.Ack(a.ID)
		if open := call(a.Client.Process.Command, 5432); len(open) > 0 {
			t.Fatalf("got %+v for an acknowledged program, want no open alert", open)
		}
		open := call(next, 5432)
		if len(open) != 1 || open[0].ID == a.ID || open[0].Client.Process.Command != next {
			t.Fatalf("got %+v, want a new alert for %s", open, next)
		}
		a = open[0]
	}
}

// The observer reports an open connection once, so an alert that kept only the first program would hide the second.
func TestEachProgramOnACallIsNamed(t *testing.T) {
	d := newDenials()
	var want []string
	for pid := range 2 * maxProgramAlerts {
		c := allowedCall(t, d.now, "/tmp/"+string(rune('a'+pid)), 5432)
		c.Process.PID, c.ProcessStarted = 10+pid, d.now
		for range 2 {
			d.Add(*new(Judge).Judge(c), policy.Egress)
		}
		d.now = d.now.Add(time.Minute)
		d.Due()
		want = append(want, c.Process.Command)
	}

	var got []string
	for _, a := range d.List() {
		got = append(got, a.Client.Process.Command)
	}
	if slices.Sort(got); !slices.Equal(got, want[:maxProgramAlerts]) {
		t.Errorf("got alerts for %v, want %v", got, want[:maxProgramAlerts])
	}
}

// A rollout makes a new call from web-1. Then a dropped program in web-2 makes a usual one.
func TestHonestCallBesideDroppedProgram(t *testing.T) {
	d := newDenials()
	honest := allowedCall(t, d.now, "/bin/app", 6379)
	honest.Process.NotInImage, honest.Known = "", false
	honest.Decision.Egress.Isolated, honest.Decision.Ingress.Isolated = false, false
	honest.ClientMode, honest.ServerMode = policy.AlertMode, policy.AlertMode
	d.Add(*new(Judge).Judge(honest), policy.Egress)
	d.now = d.now.Add(time.Minute)
	d.Due()
	dropped := allowedCall(t, d.now, "/tmp/x", 5432)
	dropped.Client.Workload.Name = "web-2"
	d.Add(*new(Judge).Judge(dropped), policy.Egress)
	d.now = d.now.Add(time.Minute)
	d.Due()

	a := d.List()[0]
	if !isForeign(a.Client.Process) || a.Client.Workload != "shop/web-2" {
		t.Errorf("got the process %v in %s, want /tmp/x in shop/web-2", a.Client.Process, a.Client.Workload)
	}
	if got, want := a.firstChoice(), []string{"shop/db:TCP/6379"}; !slices.Equal(got, want) {
		t.Errorf("the advised command allows %v, want only %v", got, want)
	}
}

// A server on another node reports its denial without the program.
func TestDroppedProgramThatItsServerDenies(t *testing.T) {
	c := allowedCall(t, morning, "/tmp/x", 22)
	c.Decision.Verdict, c.Decision.Ingress.Verdict = policy.Deny, policy.Deny
	if a := new(Judge).Judge(c); a == nil || a.Kind != DeniedBy || a.Verdict != policy.Deny || a.Client.Process != c.Process {
		t.Errorf("got %+v, want a denial with the program", a)
	}
}

func TestAcknowledgementCoversOnlyRunningProcesses(t *testing.T) {
	d := newDenials()
	began := d.now
	for _, step := range []struct {
		name, workload string
		pid            int
		isOld          bool
		want           int
	}{
		{"the first process", "web-1", 10, true, 1},
		{"the same process", "web-1", 10, true, 0},
		{"a worker that ran beside it", "web-1", 11, true, 0},
		{"a new start", "web-1", 12, false, 1},
		{"a further start", "web-1", 13, false, 1},
		{"another container", "web-2", 10, true, 1},
		{"the first process again", "web-1", 10, true, 0},
	} {
		c := allowedCall(t, d.now, "/tmp/x", 5432)
		c.Client.Workload.Name, c.Process.PID, c.ProcessStarted = step.workload, step.pid, d.now
		if step.isOld {
			c.ProcessStarted = began
		}
		d.Add(*new(Judge).Judge(c), policy.Egress)
		d.now = d.now.Add(time.Minute)
		d.Due()
		open := slices.DeleteFunc(d.List(), func(a Alert) bool { return !a.Details.Acked.IsZero() })
		if len(open) != step.want {
			t.Fatalf("%s: got %+v, want %d open alerts", step.name, open, step.want)
		}
		for _, a := range open {
			d.Ack(a.ID)
		}
		d.now = d.now.Add(time.Minute)
	}
}
