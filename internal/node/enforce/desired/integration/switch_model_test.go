package desired_test

import (
	"cmp"
	"crypto/ed25519"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// modelNode is a node whose replicated keys the test moves by hand.
type modelNode struct {
	*node.Node
	name, dir string
	keys      *gossip.State
	side      int
	full      bool // writes to its store fail
}

func (n *modelNode) ReplicatedKeys() *gossip.State    { return n.keys }
func (n *modelNode) Publish(list []gossip.Record)     { _ = n.keys.Put(list...) }
func (n *modelNode) MarkActive([]gossip.Record, bool) {}

func (n *modelNode) Prepare(p *desired.Plan) ([]gossip.Record, error) {
	if p.Remote {
		return nil, nil
	}
	return p.Draft(n.keys)
}

var modelKeys = []string{"*", "shop/a", "shop/b", "shop/c"}

func (n *modelNode) records() (out []gossip.Record) {
	for _, key := range modelKeys {
		if rec, known := n.keys.Look(desired.ClassMode, key); known {
			out = append(out, rec)
		}
	}
	return append(out, n.keys.List(desired.ClassSwitch)...)
}

func (n *modelNode) start(t *testing.T, now *time.Time) {
	n.Node, n.full = nodetest.New(t, n.dir, now), false
	n.Desired.Connect(desired.Hooks{Dataplane: n.Dataplane, Replicator: n, Edges: n.Observer.Edges, Applied: func(*desired.Plan, time.Time, int) {}})
}

// follow does what package cluster does after receiving records.
func (n *modelNode) follow(t *testing.T) {
	n.Desired.FollowSwitch(t.Context())
	n.Publish(desired.Masks(n.keys, nil))
	n.Desired.ApplyRemote(t.Context(), n.records, func(rec gossip.Record, err error) {
		if err != nil {
			t.Fatalf("%s: %v", rec.Key, err)
		}
	})
}

// switchModel knows the commands in the order of time, without nodes.
type switchModel struct {
	modes map[string]string // as if the switch had never been used
	on    bool
	later map[string]bool // set since it was turned on
}

func (m *switchModel) want(key string) string {
	switch {
	case m.on && !m.later[key]:
		return "learn"
	case m.modes[key] != "":
		return m.modes[key]
	}
	return cmp.Or(m.modes["*"], "learn")
}

// earlierRelease returns the mode of a service as releases without the key of the switch read it from the records.
func earlierRelease(t *testing.T, keys *gossip.State, service string) string {
	for _, key := range []string{service, "*"} {
		rec, _ := keys.Get(desired.ClassMode, key)
		word := string(rec.Value)
		if strings.Contains(word, "\n") {
			o, err := sign.ReadOrder(rec.Value)
			if err != nil || o == nil || strings.TrimPrefix(o.Namespace+"/"+o.Name, "/") != key {
				t.Fatalf("%s: %q: %v", key, word, err)
			}
			word = o.Mode
		}
		if word != "" && word != sign.DefaultMode {
			return word
		}
	}
	return "learn"
}

// Whatever the partitions, restarts and failing writes, all nodes end with the modes that the commands give in the order
// of time, in which the switch covers modes and changes none.
func TestSwitchModel(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := &switchWorld{t: t, dice: rand.New(rand.NewPCG(seed, 35)), now: time.Now(), model: switchModel{modes: map[string]string{}, later: map[string]bool{}}}
			for _, name := range []string{"a", "b", "c"} {
				w.nodes = append(w.nodes, newModelNode(t, name, &w.now))
			}
			for range 6 {
				for range 10 {
					w.now = w.now.Add(time.Second)
					w.step(w.nodes[w.dice.IntN(len(w.nodes))])
					w.exchange()
				}
				w.healAndCheck()
			}
		})
	}
}

type switchWorld struct {
	t     *testing.T
	dice  *rand.Rand
	now   time.Time
	nodes []*modelNode
	model switchModel
	log   []string
}

func (w *switchWorld) step(n *modelNode) {
	key, mode := modelKeys[1+w.dice.IntN(3)], []policy.Mode{policy.AlertMode, policy.Enforce}[w.dice.IntN(2)]
	service, _ := state.ParseKey(key)
	before, m := n.Desired.Snapshot().Modes, &w.model
	apply := func(r api.ApplyRequest) error {
		_, _, err := n.Desired.Apply(w.t.Context(), r, func(*desired.Plan) error { return nil })
		w.log = append(w.log, fmt.Sprintf("%s: %s%v %s: %v", n.name, r.Do, r.Services, r.Mode, err))
		return err
	}
	switch x := w.dice.IntN(12); {
	case x < 3: // a command that changes nothing on its node writes nothing
		if apply(api.ApplyRequest{Mode: mode.String(), Services: []string{key}}) == nil && !state.EqualModes(before.OwnOf(service), &mode) {
			m.modes[key], m.later[key] = mode.String(), true
		}
	case x < 5:
		if err := apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}}); err != nil || n.Desired.Snapshot().Modes.Of(service) != policy.Learn {
			w.t.Fatalf("the switch failed on %s: %v", n.name, err)
		}
		m.on, m.later = true, map[string]bool{}
	case x < 7:
		if err := apply(api.ApplyRequest{Do: api.DoLift}); err != nil || n.Desired.Snapshot().Emergency() {
			w.t.Fatalf("lifting failed on %s: %v", n.name, err)
		}
		m.on = m.on && !before.Emergency()
	case x < 8: // an automatic response ends
		if before.Underlying(service) != nil && n.Desired.Update(w.t.Context(), desired.CauseMode, func(p *desired.Plan) error { p.SetOwnMode(service, nil); return nil }) == nil {
			delete(m.modes, key)
			delete(m.later, key)
			w.log = append(w.log, n.name+": response ends for "+key)
		}
	case x < 9 && !n.full && len(before.Lifted().Own) == 0 && !state.EqualModes(before.Underlying(state.All), &mode):
		if apply(api.ApplyRequest{Mode: mode.String(), Services: []string{"*"}}) == nil {
			m.modes["*"], m.on = mode.String(), false
		}
	case x < 10:
		n.side = w.dice.IntN(2)
	case x < 11:
		_, n.full = n.Store.Close(), true
		w.log = append(w.log, n.name+": writes fail")
	default:
		w.restart(n)
	}
}

func (w *switchWorld) restart(n *modelNode) {
	before, stored := n.Desired.Snapshot().Modes, !n.full
	_ = n.Store.Close()
	n.start(w.t, &w.now)
	if after := n.Desired.Snapshot().Modes; stored && (len(state.DiffModes(before, after)) > 0 || !before.Switch.Equal(after.Switch)) {
		w.t.Fatalf("%s restarts with %+v, switch %+v; want %+v, switch %+v", n.name, after.Own, after.Switch, before.Own, before.Switch)
	}
	w.log = append(w.log, n.name+": restart")
	n.follow(w.t)
}

func (w *switchWorld) exchange() {
	for range 2 { // the second round spreads masks
		for _, to := range w.nodes {
			for _, from := range w.nodes {
				if from.side == to.side {
					to.Publish(from.records())
				}
			}
			to.follow(w.t)
		}
	}
}

func (w *switchWorld) healAndCheck() {
	for _, n := range w.nodes {
		n.side = 0
	}
	w.exchange()
	for _, n := range w.nodes {
		if n.Desired.Snapshot().Emergency() != w.model.on {
			w.t.Fatalf("%s: want switch %v after:\n%s", n.name, w.model.on, strings.Join(w.log, "\n"))
		}
		if n.full {
			w.restart(n)
		}
		for _, key := range modelKeys[1:] {
			service, _ := state.ParseKey(key)
			if got, old, want := n.Desired.Snapshot().Modes.Of(service).String(), earlierRelease(w.t, n.keys, key), w.model.want(key); got != want || old != want {
				w.t.Fatalf("%s: %s is in %s, and in %s for an earlier release; want %s after:\n%s", n.name, key, got, old, want, strings.Join(w.log, "\n"))
			}
		}
	}
}

// The switch takes effect while another change is in progress, and covers that change.
func TestSwitchOvertakesChange(t *testing.T) {
	t.Parallel()
	now, dir, cart := time.Now(), t.TempDir(), identity.Service{Namespace: "shop", Name: "cart"}
	n := nodetest.New(t, dir, &now)
	_, _, err := n.Desired.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Services: []string{"shop/cart"}}, func(*desired.Plan) error {
		r, err := n.Query.Apply(t.Context(), api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
		if !n.Desired.Snapshot().Emergency() || len(r.Warnings) != 1 {
			t.Errorf("the switch waits for the change: %+v", r)
		}
		return err
	})
	if got := n.Desired.Snapshot().Modes.Of(cart); err != nil || got != policy.Learn {
		t.Fatalf("after the change: %s, %v", got, err)
	}
	if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Do: api.DoLift}); err != nil || n.Desired.Snapshot().Modes.Of(cart) != policy.Enforce {
		t.Errorf("after lifting: %s, %v", n.Desired.Snapshot().Modes.Of(cart), err)
	}
}

func newModelNode(t *testing.T, name string, now *time.Time) *modelNode {
	n := &modelNode{name: name, dir: t.TempDir(), keys: gossip.NewState(gossip.StateConfig{Node: name,
		Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), Now: func() time.Time { return *now }, Broadcast: func(string, []byte, []byte) {}})}
	n.start(t, now)
	return n
}

func applyRequest(t *testing.T, n *node.Node, r api.ApplyRequest) {
	t.Helper()
	if _, _, err := n.Desired.Apply(t.Context(), r, func(*desired.Plan) error { return nil }); err != nil {
		t.Fatal(err)
	}
}

// A host that joins with its switch on does not end enforcement in the cluster.
func TestJoinWithSwitch(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"*", "shop/a"} {
		now := time.Now()
		member, host := newModelNode(t, "a", &now), nodetest.New(t, t.TempDir(), &now)
		applyRequest(t, member.Node, api.ApplyRequest{Mode: "enforce", Services: []string{key}})
		now = now.Add(time.Hour)
		applyRequest(t, host, api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
		for _, rec := range host.Desired.SeedModes(member.keys, 1<<16) {
			rec.Node = "b"
			if err := member.keys.Put(rec); err != nil {
				t.Fatal(err)
			}
		}
		member.follow(t)
		if got := member.Desired.Snapshot().Modes.Of(identity.Service{Namespace: "shop", Name: "a"}); got != policy.Enforce {
			t.Errorf("%s was set to enforce, but shop/a is in %s", key, got)
		}
	}
}

// The switch covers a later automatic response of an earlier release that was cut off, and lifting it uncovers the response.
func TestSwitchCoversLaterResponse(t *testing.T) {
	t.Parallel()
	w := &switchWorld{t: t, now: time.Now(), model: switchModel{modes: map[string]string{"shop/a": "enforce"}, on: true}}
	a, b := newModelNode(t, "a", &w.now), newModelNode(t, "b", &w.now)
	w.nodes = []*modelNode{a, b}
	applyRequest(t, a.Node, api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
	w.now = w.now.Add(time.Second)
	order := sign.Order{Kind: sign.KindMode, Namespace: "shop", Name: "a", Mode: "enforce"}
	rec, err := b.keys.Draft(desired.ClassMode, "shop/a", append([]byte("# set by an automatic response\n"), order.Text()...))
	if err != nil {
		t.Fatal(err)
	}
	b.Publish([]gossip.Record{rec})
	b.follow(t)
	if got := earlierRelease(t, b.keys, "shop/a"); got != "enforce" {
		t.Errorf("an earlier release reads the response as %s", got)
	}
	w.healAndCheck()
	w.now, w.model.on = w.now.Add(time.Second), false
	applyRequest(t, a.Node, api.ApplyRequest{Do: api.DoLift})
	w.healAndCheck()
}
