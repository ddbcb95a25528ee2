package alerting_test

import (
	"crypto/ed25519"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
)

var responded = identity.Service{Namespace: "shop", Name: "web"}

// responder is a node whose replicated modes the test moves by hand. Only the node a has a rule, and a workload.
type responder struct {
	*node.Node
	t         *testing.T
	name, dir string
	now       *time.Time
	keys      *gossip.State
	written   []gossip.Record
	round     func(...alert.Alert)
}

func (r *responder) ReplicatedKeys() *gossip.State    { return r.keys }
func (r *responder) MarkActive([]gossip.Record, bool) {}

func (r *responder) Publish(list []gossip.Record) {
	_ = r.keys.Put(list...)
	r.written = append(r.written, list...)
}

func (r *responder) Prepare(p *desired.Plan) ([]gossip.Record, error) {
	if p.Remote {
		return nil, nil
	}
	return p.Draft(r.keys)
}

func newResponder(t *testing.T, name string, now *time.Time) *responder {
	r := &responder{t: t, name: name, dir: t.TempDir(), now: now}
	r.keys = gossip.NewState(gossip.StateConfig{Node: name, Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)),
		Now: func() time.Time { return *now }, Broadcast: func(string, []byte, []byte) {}})
	r.start()
	return r
}

func (r *responder) start() {
	r.Node = nodetest.Open(r.t, r.dir, func() time.Time { return *r.now }, func(c *config.Config) {
		c.Node = r.name
		if r.name == "a" {
			c.Responses = []config.Response{{Kinds: []string{"port-scan"}, Severity: alert.High, Do: config.DoEnforce, For: time.Hour}}
		}
	})
	r.Desired.Connect(desired.Hooks{Dataplane: r.Dataplane, Replicator: r, Edges: r.Observer.Edges, Applied: func(*desired.Plan, time.Time, int) {}})
	if r.name == "a" {
		r.Index.Upsert(identity.Workload{ID: "web-1", Namespace: "shop", Name: "web-1", Service: responded, Local: true, Source: identity.SourceCNI})
	}
	respond := alerting.ModeResponder(r.Alerting)
	r.round = func(list ...alert.Alert) { respond(r.t.Context(), list...) }
}

// scan does a round in which the service has just scanned.
func (r *responder) scan() {
	r.round(alert.Alert{ID: "abc123", Kind: alert.PortScan, Severity: alert.High, Node: r.name, Last: *r.now,
		Client: alert.Party{Service: responded.String()}, Details: &alert.Details{}})
}

func (r *responder) receive(from *responder) {
	_ = r.keys.Put(from.written...) // older records are ignored
	current := func() (out []gossip.Record) {
		for _, rec := range from.written {
			rec, _ = r.keys.Look(rec.Class, rec.Key)
			out = append(out, rec)
		}
		return out
	}
	r.Desired.ApplyRemote(r.t.Context(), current, func(rec gossip.Record, err error) {
		if err != nil {
			r.t.Errorf("%s: %v", rec.Key, err)
		}
	})
}

func (r *responder) apply(request api.ApplyRequest) {
	r.t.Helper()
	*r.now = r.now.Add(time.Second)
	if _, err := r.Query.Apply(r.t.Context(), request); err != nil {
		r.t.Fatal(err)
	}
}

func (r *responder) setMode(service, mode string) {
	r.t.Helper()
	r.apply(api.ApplyRequest{Mode: mode, Services: []string{service}})
}

func (r *responder) want(mode, source string) {
	r.t.Helper()
	m := r.Desired.Snapshot().Modes
	if got, from := m.Of(responded).String(), m.Origin(responded).Source; got != mode || from != source {
		r.t.Fatalf("node %s: got mode %s from %s, want %s from %s", r.name, got, from, mode, source)
	}
}

func TestModeResponse(t *testing.T) {
	for name, story := range map[string]func(a, b *responder, expire func()){
		"it ends after a restart": func(a, _ *responder, expire func()) {
			_ = a.Store.Close()
			a.start()
			a.round()
			a.want("enforce", api.ModeFromResponse)
			expire()
			a.scan() // the response may have caused this activity
			a.want("alert", api.ModeFromService)
			*a.now = a.now.Add(time.Second)
			a.scan()
			a.want("enforce", api.ModeFromResponse)
		},
		"another node ends it": func(_, b *responder, expire func()) {
			b.round()
			b.want("enforce", api.ModeFromResponse)
			expire()
			b.round()
			b.want("alert", api.ModeFromService)
		},
		"the user's mode outlasts it": func(a, _ *responder, expire func()) {
			a.setMode("shop/web", "enforce")
			expire()
			a.round()
			a.want("enforce", api.ModeFromService)
		},
		"even if its node did not know of that": func(a, b *responder, expire func()) {
			b.setMode("shop/web", "enforce")
			expire()
			a.round()
			a.receive(b)
			b.receive(a)
			a.want("enforce", api.ModeFromService)
			b.want("enforce", api.ModeFromService)
		},
		"a lower mode overrules it": func(a, b *responder, _ func()) {
			b.setMode("shop/web", "alert")
			a.receive(b)
			a.scan()
			*a.now = a.now.Add(time.Second)
			a.scan()
			a.want("alert", api.ModeFromService)
		},
		"an undo does not make it last": func(a, _ *responder, expire func()) {
			a.setMode("shop/web", "learn")
			a.apply(api.ApplyRequest{Do: api.DoUndo})
			a.want("enforce", api.ModeFromResponse)
			expire()
			a.round()
			a.want("alert", api.ModeFromService)
		},
		"it returns after the switch": func(a, _ *responder, _ func()) {
			a.setMode("*", "learn")
			a.want("learn", api.ModeFromSwitch)
			a.apply(api.ApplyRequest{Do: api.DoLift})
			a.want("enforce", api.ModeFromResponse)
		},
		"it ends under the switch": func(a, _ *responder, expire func()) {
			a.setMode("*", "learn")
			expire()
			a.round()
			a.apply(api.ApplyRequest{Do: api.DoLift})
			a.want("alert", api.ModeFromService)
		},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			a, b := newResponder(t, "a", &now), newResponder(t, "b", &now)
			a.setMode("shop/web", "alert")
			a.scan()
			a.want("enforce", api.ModeFromResponse)
			b.receive(a)
			story(a, b, func() { now = now.Add(time.Hour + time.Minute) })
		})
	}
}
