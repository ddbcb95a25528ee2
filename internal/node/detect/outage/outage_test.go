package outage_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/outage"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
)

// rig is a Monitor on the node "b", with a clock, peers and a sink that the test controls.
type rig struct {
	*outage.Monitor
	node        *node.Node
	files       downtime.Files
	now         time.Time
	alive, down []string
	alerts      []alert.Alert
	retained    []alert.Alert // of other daemons
}

func (r *rig) Send(a alert.Alert)                                          { r.alerts = append(r.alerts, a) }
func (r *rig) Peers() (alive, down []string)                               { return r.alive, r.down }
func (r *rig) Ask(context.Context, string, string, []byte) ([]byte, error) { return nil, nil }

func newRig(t *testing.T) *rig {
	r := &rig{now: time.Now(), files: downtime.Files(filepath.Join(t.TempDir(), "api.sock"))}
	clock := func() time.Time { return r.now }
	r.node = nodetest.Open(t, t.TempDir(), clock)
	hub := fanout.New("b", nil)
	hub.Connect(r)
	r.Monitor = outage.New(env.Env{
		Config: &config.Config{Node: "b", Socket: string(r.files), StateDir: t.TempDir(), Cluster: &config.Cluster{}}, Log: slog.New(slog.DiscardHandler),
		Now: clock, Index: r.node.Index, Alerts: r, Health: r.node.Health, Hub: hub,
	}, r.node.Desired)
	r.Connect(outage.Hooks{
		StartsOpen:   r.node.Attach.StartsWithoutDaemon,
		Published:    func(node string) int { return map[string]int{"c": 2}[node] },
		Leaving:      r.node.Kubernetes.RemovesNode,
		Alerts:       func(alert.Kind) []alert.Alert { return r.retained },
		RulesRemoved: r.node.History.RulesRemoved,
	})
	return r
}

func TestNodeWithoutDaemon(t *testing.T) {
	type step struct {
		after       time.Duration
		alive, down string
	}
	for _, tt := range []struct {
		name  string
		steps []step
		want  int
	}{
		{"a minute", []step{{0, "", "c"}, {time.Minute, "", "c"}, {time.Hour, "", "c"}}, 1},
		{"two rollouts", []step{{0, "", "c"}, {50 * time.Second, "", "c"}, {time.Second, "c", ""}, {time.Minute, "", "c"}}, 0},
		{"a removed node", []step{{0, "", "c"}, {time.Minute, "", ""}}, 0},
		{"no workloads", []step{{0, "", "d"}, {time.Hour, "", "d"}}, 0},
		{"another node reports it", []step{{0, "a", "c"}, {time.Hour, "a", "c"}}, 0},
		{"that node fails too", []step{{0, "a", "c"}, {time.Hour, "", "a c"}}, 1},
		{"twice", []step{{0, "", "c"}, {time.Minute, "", "c"}, {0, "c", ""}, {0, "", "c"}, {time.Minute, "", "c"}}, 2},
	} {
		r := newRig(t)
		for _, s := range tt.steps {
			r.now, r.alive, r.down = r.now.Add(s.after), strings.Fields(s.alive), strings.Fields(s.down)
			r.Check()
		}
		if len(r.alerts) != tt.want || tt.want > 0 && !strings.Contains(r.alerts[0].Reason, "rules of its 2 workloads") {
			t.Errorf("%s: got %+v, want %d alerts", tt.name, r.alerts, tt.want)
		}
	}
}

func TestOutageOutlastsItsReporter(t *testing.T) {
	past := time.Unix(1, 0)
	for name, tt := range map[string]struct {
		node        string
		details     alert.Details
		alive, down string // at an earlier check
		want        int
	}{
		"the same outage":               {"node:c", alert.Details{Began: past}, "a", "c", 0},
		"an acknowledged outage":        {"node:c", alert.Details{Began: past, Acked: past}, "a", "c", 0},
		"an earlier outage":             {"node:c", alert.Details{Began: past, Ended: past}, "a", "c", 1},
		"another node":                  {"node:d", alert.Details{Began: past}, "a", "c d", 1},
		"an earlier release":            {"node:c", alert.Details{Acked: past}, "a", "c", 1},
		"its reporter missed its end":   {"node:c", alert.Details{Began: past}, "a c", "", 1},
		"a removed node with this name": {"node:c", alert.Details{Began: past, Acked: past}, "a", "", 1},
	} {
		r := newRig(t)
		r.retained = []alert.Alert{{ID: "1", Node: "a", Kind: alert.DaemonDown, Server: alert.Party{Service: tt.node}, Details: &tt.details}}
		r.alive, r.down = strings.Fields(tt.alive), strings.Fields(tt.down)
		r.CloseEnded()

		r.alive, r.down = nil, []string{"a", "c"}
		r.Check()
		r.CloseEnded()
		r.now = r.now.Add(time.Minute)
		if r.Check(); len(r.alerts) != tt.want {
			t.Errorf("%s: got %+v, want %d alerts", name, r.alerts, tt.want)
		}
	}
}

// A frozen daemon that continues may run its checks before it restarts.
func TestOvertakenDaemonKeepsFailedStarts(t *testing.T) {
	r := newRig(t)
	r.Open()
	synctest.Test(t, func(t *testing.T) {
		r.files.NoteStart("shop/web", errors.New("bulkheadd is unreachable"))
		if err := r.files.PutRequest(downtime.Request{On: &downtime.Order{Who: "alice"}}); err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		if err := r.Run(ctx); err != nil || len(r.files.FailedStarts()) != 1 {
			t.Errorf("got %+v, %v; want the failed start of shop/web", r.files.FailedStarts(), err)
		}
	})
}

// The daemon finds some containers only after it has applied the switch, or even its lift.
func TestStartsUnderTheSwitch(t *testing.T) {
	r := newRig(t)
	on := time.Now().Add(-time.Hour)
	request := downtime.Request{On: &downtime.Order{Time: on}, Lift: &downtime.Order{Time: on.Add(time.Minute)}}
	if err := r.files.PutRequest(request); err != nil {
		t.Fatal(err)
	}
	r.Open()
	for after, want := range map[time.Duration]bool{-time.Second: false, time.Second: true, 2 * time.Minute: false} {
		if got := r.UnderSwitch(on.Add(after)); got != want {
			t.Errorf("%v after the switch: got %t", after, got)
		}
	}
}

func TestSwitchWithoutDaemonKeepsItsTime(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "api.sock")
	n := nodetest.Open(t, t.TempDir(), time.Now, func(cfg *config.Config) { cfg.Socket = socket })
	on := time.Now().Add(-time.Hour)
	if err := downtime.Files(socket).PutRequest(downtime.Request{On: &downtime.Order{Time: on, Who: "alice"}}); err != nil {
		t.Fatal(err)
	}
	n.Outage.Open()
	n.Outage.ApplySwitch(t.Context())
	if e := n.Desired.EmergencyRow(); e == nil || !e.Since.Equal(on) || e.Who != "alice" {
		t.Errorf("got %+v, want the switch of alice at %v", e, on)
	}
}
