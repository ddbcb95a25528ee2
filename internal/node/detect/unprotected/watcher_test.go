package unprotected_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/gitops"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/unprotected"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rig is a Watcher with a clock, a list of alerts and a journal that the test controls.
type rig struct {
	t *testing.T
	*node.Node
	cfg      config.Config
	watcher  *unprotected.Watcher
	health   *health.Status
	now      time.Time
	userSkew time.Duration // by which the clock of commands is ahead
	drift    time.Duration // passes each time that the Watcher reads the clock
	alerts   []alert.Alert
	journal  []policyhistory.Entry
	changes  []api.ObjectChange // newest first
	earlier  []api.ObjectChange // before since
	since    uint64             // of the object history
	deleted  string             // the namespace whose pods are terminating
	leaving  string             // the ID of one more such pod
	others   []string           // the other members of the cluster
	ledger   *ledger.Ledger     // nil without a cluster

	applying  bool   // a change in the Kubernetes API is active, but not yet queued
	meanwhile func() // if set, it runs before each read of applying or of the terminating pods

	controllers []state.Controller
	readError   error  // of the controllers
	manager     string // the field manager of all policies
	reads       int    // of the controllers, the policies and the object history
}

func (r *rig) Peers() (alive, down []string)                               { return r.others, nil }
func (r *rig) Ask(context.Context, string, string, []byte) ([]byte, error) { return nil, nil }

func (r *rig) Send(a alert.Alert) {
	a.ID = a.Details.Episode
	for i := range r.alerts {
		if r.alerts[i].ID == a.ID {
			r.alerts[i] = a
			return
		}
	}
	r.alerts = append(r.alerts, a)
}

func (r *rig) ack(id string) {
	for _, a := range r.alerts {
		if a.ID == id {
			a.Details.Acked = r.now
		}
	}
}

func newRig(t *testing.T, edits ...func(*rig)) *rig {
	dir := t.TempDir()
	r := &rig{t: t, now: time.Now(), cfg: config.Config{Node: "b", PolicyDir: filepath.Join(dir, "policies")}}
	r.Node = nodetest.Open(t, dir, func() time.Time { return r.now })
	for _, edit := range edits {
		edit(r)
	}
	r.Desired.Subscribe(func(p *desired.Plan) { r.watcher.PlanApplied(p) })
	r.start()
	return r
}

func inKubernetes(r *rig) { r.cfg.Kubernetes = &config.Kubernetes{} }

// start creates a Watcher from the store.
func (r *rig) start() {
	hub := fanout.New(r.cfg.Node, nil)
	hub.Connect(r)
	e := env.Env{Config: &r.cfg, Log: slog.New(slog.DiscardHandler), Now: r.readClock, Store: r.Store, Index: r.Index, Alerts: r, Hub: hub}
	r.health = health.New(e.Log)
	e.Health = r.health
	if r.cfg.Cluster != nil {
		r.ledger = ledger.New(r.Store, hub, e.Log, e.Now)
		e.Ledger = r.ledger
	}
	r.watcher = unprotected.New(e, r.Desired)
	r.watcher.Connect(unprotected.Hooks{
		Alerts: func(alert.Kind) []alert.Alert { return r.alerts }, CloseAlert: r.ack, Synced: r.synced,
		Journal:      r.readJournal,
		Controllers:  r.readControllers,
		Changes:      r.allChanges,
		WithManagers: r.withManagers,
		Terminating:  r.terminating,
	})
	r.watcher.Restore()
}

func (r *rig) synced() bool {
	if r.meanwhile != nil {
		r.meanwhile()
	}
	return !r.applying
}

func (r *rig) terminating(w *identity.Workload) bool {
	if r.meanwhile != nil {
		r.meanwhile()
	}
	return w.Namespace == r.deleted || w.ID == r.leaving
}

func (r *rig) readClock() time.Time {
	if r.drift != 0 { // otherwise several goroutines may call it
		r.now = r.now.Add(r.drift)
	}
	return r.now
}

func (r *rig) readControllers(context.Context, string) ([]state.Controller, error) {
	r.reads++
	return slices.Clone(r.controllers), r.readError
}

func (r *rig) withManagers(_ context.Context, o *gitops.Object) (*gitops.Object, error) {
	r.reads++
	o.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: r.manager}}
	return o, nil
}

func (r *rig) allChanges(context.Context) api.ObjectHistory {
	r.reads++
	return api.ObjectHistory{Since: r.since, Changes: r.changes, Earlier: r.earlier}
}

// readJournal returns the central journal. Teams have none.
func (r *rig) readJournal(_ context.Context, namespace string) ([]policyhistory.Entry, error) {
	if namespace != policyhistory.CentralJournal {
		return nil, nil
	}
	return r.journal, nil
}

// stop lets the Watcher store its records.
func (r *rig) stop() {
	ctx, cancel := context.WithCancel(r.t.Context())
	cancel()
	r.check(r.watcher.Run(ctx))
}

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// pass lets time pass, with a check every five seconds.
func (r *rig) pass(d time.Duration) {
	for end := r.now.Add(d); r.now.Before(end); r.now = r.now.Add(5 * time.Second) {
		r.watcher.Check(r.t.Context())
	}
}

// expect waits for a minute, and requires one open alert that has some texts, or none if there are no texts.
func (r *rig) expect(texts ...string) (open alert.Alert) {
	r.t.Helper()
	r.pass(time.Minute)
	var got []string
	for _, a := range r.alerts {
		if a.Details.Acked.IsZero() {
			got, open = append(got, fmt.Sprint(a.Severity, ": ", a.Reason, "; ", a.Advice)), a
		}
	}
	if len(got) != min(len(texts), 1) {
		r.t.Fatalf("got the open alerts %q, want %q", got, texts)
	}
	for _, text := range texts {
		if !strings.Contains(got[0], text) {
			r.t.Fatalf("got %q, want %q in it", got[0], text)
		}
	}
	return open
}

// run starts workloads, named project/service: pods in Kubernetes, and otherwise containers of Compose.
func (r *rig) run(names string) {
	for name := range strings.FieldsSeq(names) {
		project, service, _ := strings.Cut(name, "/")
		r.now = r.now.Add(time.Second)
		w := identity.Workload{
			ID: name, Namespace: "default", Name: project + "-" + service + "-1", Local: true, Source: identity.SourceCNI, Since: r.now,
			Labels:  identity.Labels{"com.docker.compose.project": project, "com.docker.compose.service": service},
			Service: identity.Service{Namespace: "default", Name: project + "-" + service},
			Addrs:   []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(r.now.Unix() >> 8), byte(r.now.Unix())})},
		}
		if r.cfg.Kubernetes != nil {
			w.Namespace, w.Labels, w.Service = project, identity.Labels{"app": service}, identity.Service{Namespace: project, Name: service}
		}
		r.Index.Upsert(w)
	}
}

func (r *rig) end(names string) {
	for id := range strings.FieldsSeq(names) {
		r.Index.Withdraw(id, identity.SourceCNI)
	}
}

func (r *rig) apply(request api.ApplyRequest) {
	r.t.Helper()
	_, _, err := r.Desired.Apply(r.t.Context(), request, func(*desired.Plan) error { return nil })
	r.check(err)
}

// write replaces the only file of policyDir, or removes it if there is no text.
func (r *rig) write(text string) {
	r.t.Helper()
	r.check(os.RemoveAll(r.cfg.PolicyDir))
	r.check(os.MkdirAll(r.cfg.PolicyDir, 0o700))
	if text != "" {
		r.check(os.WriteFile(filepath.Join(r.cfg.PolicyDir, "shop.yaml"), []byte(text), 0o600))
	}
	before := r.Desired.Snapshot()
	r.check(r.Desired.LoadPolicyDir())
	r.watcher.FilesLoaded(before, r.Desired.Snapshot())
}

// mirror makes an edit of flux in the Kubernetes API. Edits at the same time are one change; these are numbered from 1.
func (r *rig) mirror(edit func(*desired.Plan)) {
	r.t.Helper()
	r.beginMirror(edit)()
}

// beginMirror makes such an edit active, and returns the function that queues it for the Watcher.
func (r *rig) beginMirror(edit func(*desired.Plan)) (finish func()) {
	r.t.Helper()
	r.applying = true
	p, err := r.Desired.Mirror(edit)
	r.check(err)
	if len(r.changes) == 0 || !r.changes[0].Time.Equal(r.now) {
		r.changes = slices.Insert(r.changes, 0, api.ObjectChange{Number: uint64(len(r.changes) + 1), Time: r.now})
	}
	policies, modes := p.ObjectEdits()
	c := &r.changes[0]
	c.Policies, c.Modes = append(c.Policies, policies...), append(c.Modes, modes...)
	recorded := api.RecordedChange{Number: c.Number, Who: "flux"}
	return func() { r.watcher.Mirrored(p, recorded); r.applying = false }
}

// label sets the modes of a Namespace.
func (r *rig) label(namespace string, modes map[string]string) {
	r.mirror(func(p *desired.Plan) { r.check(p.SetLabels(namespace, modes, r.Desired.PlanOptions())) })
}

// object writes a Policy, named namespace/name, or deletes it if it has no spec.
func (r *rig) object(name, spec string) { r.objects(map[string]string{name: spec}) }

// objects writes several policies in one step of the desired state.
func (r *rig) objects(specs map[string]string) {
	r.mirror(func(p *desired.Plan) {
		for name, spec := range specs {
			r.planObject(p, name, spec)
		}
	})
}

func (r *rig) planObject(p *desired.Plan, name, spec string) {
	namespace, name, _ := strings.Cut(name, "/")
	text := fmt.Sprintf("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: %s}, spec: {%s}}", name, namespace, spec)
	ref := state.PolicyRef{Key: policy.Key{Kind: policy.KindPolicy, Namespace: namespace, Name: name}}
	if delete(p.Wanted, ref); spec != "" {
		parsed, err := policytext.Parse(text)
		r.check(err)
		parsed.Text = text
		p.Wanted[ref] = state.Policy{Policy: *parsed, From: state.SourceKubernetes, Applied: p.At}
	}
}

const (
	shopPolicy = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy,
  metadata: {name: shop, namespace: default, annotations: {bulkhead.dev/workload-mode: enforce}},
  spec: {podSelector: {matchLabels: {com.docker.compose.project: shop}}, policyTypes: [Ingress]}}`
	closeAll = `{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: all},
  spec: {namespaceSelector: {}, podSelector: {}, policyTypes: [Ingress]}}`
)

var enforce = map[string]string{"": "enforce"}

func newShop(t *testing.T) *rig {
	r := newRig(t)
	r.run("shop/db shop/web")
	r.write(shopPolicy)
	r.expect()
	return r
}

func newCluster(t *testing.T, edits ...func(*rig)) *rig {
	r := newRig(t, append(edits, inKubernetes)...)
	r.run("shop/db shop/web ops/api")
	r.apply(api.ApplyRequest{Files: []api.File{{Name: "all.yaml", Data: closeAll}}})
	r.label("shop", enforce)
	r.label("ops", enforce)
	r.expect()
	return r
}

func TestLossEndsOrIsAccepted(t *testing.T) {
	r := newShop(t)
	r.write("")
	first := r.expect("high", "shop/db, shop/web lost mode enforce (now learn) and the isolation of ingress", "Policy default/shop")
	r.write(shopPolicy)
	r.expect()

	r.write("")
	second := r.expect("high")
	if r.ack(second.ID); second.ID == first.ID {
		t.Errorf("both losses have the ID %s", first.ID)
	}
	r.expect()
	r.alerts = nil // the list does not keep it forever
	r.end("shop/db")
	r.run("shop/db")
	r.expect()
}

func TestHarmlessEvents(t *testing.T) {
	for name, happen := range map[string]func(*rig){
		"a rollout":  func(r *rig) { r.end("shop/db"); r.pass(time.Minute); r.run("shop/db") },
		"a restart":  func(r *rig) { r.stop(); r.start() },
		"a deletion": func(r *rig) { r.write(""); r.pass(10 * time.Second); r.end("shop/db shop/web") },
		"a rename": func(r *rig) {
			r.write("")
			r.pass(10 * time.Second)
			r.write(strings.Replace(shopPolicy, "name: shop", "name: all", 1))
		},
		"a command": func(r *rig) { r.apply(api.ApplyRequest{Mode: "alert", Services: []string{"default/shop-db"}}) },
		"the switch": func(r *rig) {
			r.apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
			r.pass(time.Minute)
			r.apply(api.ApplyRequest{Do: api.DoLift})
		},
		"a command under the switch": func(r *rig) {
			r.apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
			r.apply(api.ApplyRequest{Mode: "alert", Services: []string{"default/shop-db"}})
			r.pass(time.Minute)
			r.apply(api.ApplyRequest{Do: api.DoLift})
		},
		"a command for a stopped service": func(r *rig) {
			r.end("shop/db")
			r.apply(api.ApplyRequest{Mode: "alert", Services: []string{"default/shop-db"}})
			r.pass(time.Minute)
			r.run("shop/db")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newShop(t)
			happen(r)
			if r.expect(); len(r.alerts) > 0 {
				t.Errorf("got %+v, want no alert at any time", r.alerts)
			}
		})
	}
}

func TestLossUnderTheSwitch(t *testing.T) {
	r := newCluster(t)
	r.apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
	r.label("shop", nil)
	r.expect()

	r.apply(api.ApplyRequest{Do: api.DoLift})
	r.expect("high", "shop/db, shop/web lost mode enforce", "flux")
}

func TestLossDuringRestart(t *testing.T) {
	r := newShop(t)
	r.stop()
	r.write("")
	r.start()
	r.expect("high", "bulkhead protect shop/db shop/web")
}

func TestOneCauseHasOneAlert(t *testing.T) {
	r := newCluster(t)
	r.end("shop/web")
	r.label("shop", nil)
	r.label("ops", nil)
	a := r.expect("ops/api, shop/db lost mode enforce", "done by flux")
	if list := a.Details.Advice; len(list) != 1 || list[0].Command != "bulkhead undo 2" {
		t.Errorf("got %+v, want the undo of the change", list)
	}
	r.run("shop/web")
	r.expect("ops/api, shop/db, shop/web lost")
}

// Each team learns of its own loss, and nothing about the others.
func TestTeamsSeeOnlyTheirOwnLoss(t *testing.T) {
	r := newCluster(t)
	r.label("shop", nil)
	alone := r.expect("shop/db, shop/web lost")
	if seen, _ := alone.SeenFrom("shop"); seen.Reason != alone.Reason {
		t.Errorf("got %q for a loss in one namespace, want its whole reason", seen.Reason)
	}

	r = newCluster(t)
	r.label("shop", nil)
	r.label("ops", nil)
	a := r.expect("ops/api, shop/db, shop/web lost")
	for own, other := range map[string]string{"shop": "ops/", "ops": "shop/"} {
		seen, visible := a.SeenFrom(own)
		text, _ := json.Marshal(seen)
		if !visible || !strings.HasPrefix(seen.Client.Service, own+"/") || strings.Contains(string(text), other) {
			t.Errorf("%s sees (%t) %s", own, visible, text)
		}
	}
	if seen, visible := a.SeenFrom("pay"); visible {
		t.Errorf("a third namespace sees %+v", seen)
	}
}

func TestChangedLabelIsNamed(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/db")
	r.object("shop/db", "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]")
	r.label("shop", enforce)
	r.expect()

	relabeled := *r.Index.View().Workload("shop/db")
	relabeled.Labels = identity.Labels{"app": "redis"}
	r.Index.Upsert(relabeled)
	r.expect("the labels no longer match Policy shop/db (app=db)", "restore the labels")

	// protect tries a new policy in mode alert, which restores nothing yet.
	toAlert := api.ModeLabel{Namespace: "shop", Service: "db", Mode: "alert"}
	r.journal = []policyhistory.Entry{{Time: r.now, Modes: []api.ModeEdit{{ModeLabel: toAlert}}}}
	r.label("shop", map[string]string{"": "enforce", "db": "alert"})
	r.object("shop/redis", "podSelector: {matchLabels: {app: redis}}, policyTypes: [Ingress]")
	r.expect("shop/db lost mode enforce (now alert)")
	r.label("shop", enforce)
	r.expect()

	// The earlier loss does not outlast its repair.
	r.journal = []policyhistory.Entry{{Time: r.now, Modes: []api.ModeEdit{{ModeLabel: toAlert}}}}
	r.label("shop", map[string]string{"": "enforce", "db": "alert"})
	r.expect()
}

func TestTryingNewPolicyEndsNoLoss(t *testing.T) {
	r := newRig(t)
	r.run("shop/db")
	closed := strings.Replace(shopPolicy, ", annotations: {bulkhead.dev/workload-mode: enforce}", "", 1)
	r.write(closed)
	r.apply(api.ApplyRequest{Mode: "enforce", Services: []string{"default/shop-db"}})
	r.expect()
	r.write("")
	r.expect("lost the isolation of ingress")

	r.apply(api.ApplyRequest{Mode: "alert", Files: []api.File{{Name: "shop.yaml", Data: closed}}, Services: []string{"default/shop-db"}})
	r.expect("lost mode enforce (now alert)")
	r.apply(api.ApplyRequest{Mode: "enforce", Services: []string{"default/shop-db"}})
	r.expect()
}

func TestWrittenModeIsRestoredWithoutUndo(t *testing.T) {
	r := newCluster(t)
	r.label("shop", map[string]string{"": "alert"})
	r.expect("restore it: bulkhead mode shop/db enforce && bulkhead mode shop/web enforce;")
}

func TestRuleThatAllowsEverything(t *testing.T) {
	const selectsDB = "podSelector: {matchLabels: {app: db}}, "
	r := newCluster(t)
	r.object("shop/open", selectsDB+"ingress: [{ports: [{port: 5432}]}]")
	r.expect()
	r.object("shop/open", "")
	r.expect()

	r.object("shop/open", selectsDB+"ingress: [{}]")
	r.expect("high: shop/db lost the isolation of ingress", "Policy shop/open allows all ports", "restore it: bulkhead undo 4;")
	r.object("shop/open", "")
	r.expect()

	text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: open}, spec: {" + selectsDB + "ingress: [{}]}}"
	name := api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: "open"}
	r.journal = []policyhistory.Entry{{Time: r.now, Policies: []api.PolicyText{{PolicyName: name, After: text}}}}
	r.object("shop/open", selectsDB+"ingress: [{}]")
	r.expect()
}

func TestWideRules(t *testing.T) {
	const (
		closed   = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress, Egress], "
		fromPods = "ingress: [{from: [{namespaceSelector: {}}]}]"
	)
	for _, tt := range []struct{ before, after, lost string }{
		{after: fromPods, lost: "the restriction of calls from pods;"},
		{
			after: "ingress: [{from: [{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: Exists}]}}]}]",
			lost:  "the restriction of calls from pods;",
		},
		{after: "ingress: [{from: [{namespaceSelector: {matchExpressions: [{key: team, operator: Exists}]}}]}]"},
		{after: "ingress: [{from: [{network: cluster}]}]", lost: "the restriction of calls from pods;"},
		{after: "egress: [{to: [{network: world}]}]", lost: "the restriction of calls to outside;"},
		{after: "egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0}}]}]", lost: "the restriction of calls to pods and the restriction of calls to outside;"},
		{before: fromPods, after: "ingress: [{from: [{namespaceSelector: {}}, {network: world}]}]", lost: "the restriction of calls from outside;"},
		{before: "egress: [{to: [{ipBlock: {cidr: '::/0'}}]}]", after: "egress: [{}]", lost: "the isolation of egress;"},
		{
			before: "egress: [{to: [{ipBlock: {cidr: '::/0'}}]}]", after: "egress: [{to: [{ipBlock: {cidr: '::/0'}}, {ipBlock: {cidr: 0.0.0.0/0}}]}]",
			lost: "the restriction of calls to pods and the restriction of calls to outside;",
		},
		{after: "egress: [{to: [{ipBlock: {cidr: '::/0'}}]}]"}, // the pod has no such address
		{after: "ingress: [{from: [{network: world}]}, {action: Deny, from: [{network: world}]}]"},
		{after: "ingress: [{}, {action: Deny, from: [{network: world}]}]", lost: "the restriction of calls from pods;"},
		{
			after: "ingress: [{from: [{network: world}]}, {action: Deny, from: [{ipBlock: {cidr: 0.0.0.0/0, except: [192.0.2.0/24]}}]}]",
			lost:  "the restriction of calls from outside;",
		},
		{after: "ingress: [{from: [{podSelector: {}}]}]"},
		{after: "ingress: [{from: [{network: world}], ports: [{port: 443}]}]"},
		{after: "ingress: [{from: [{namespaceSelector: {}}], expires: '2200-01-01T00:00:00Z'}]"},
	} {
		t.Run(tt.after, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db")
			r.object("shop/db", closed+tt.before)
			r.label("shop", enforce)
			r.expect()

			r.object("shop/db", closed+tt.after)
			if tt.lost == "" {
				r.expect()
				return
			}
			a := r.expect("high: shop/db lost "+tt.lost, "Policy shop/db allows all ports", "restore it: bulkhead undo 2;")

			// The isolation is still watched after the wide rule is accepted.
			r.ack(a.ID)
			r.expect()
			r.object("shop/db", "")
			r.expect("shop/db lost the isolation of ingress")
		})
	}
}

func TestWideRuleLosesItsDenyRule(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/db")
	r.object("shop/db", "podSelector: {}, policyTypes: [Ingress]")
	r.object("shop/deny", "podSelector: {}, isolate: false, priority: 1, ingress: [{action: Deny, from: [{network: world}]}]")
	r.label("shop", enforce)
	r.expect()
	r.object("shop/open", "podSelector: {}, ingress: [{from: [{network: world}]}]")
	r.expect()

	text := r.Desired.Snapshot().Policies.Set.Find(policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "deny"}).Text
	r.object("shop/deny", "")
	r.expect("shop/db lost the restriction of calls from outside;", "restore it: bulkhead undo 3;")

	// The plugin has made that deletion, and records it late.
	name := api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: "deny"}
	r.journal = []policyhistory.Entry{{Time: r.changes[0].Time, Policies: []api.PolicyText{{PolicyName: name, Before: text}}}}
	r.expect()
}

// Undo refuses to edit a policy that a controller manages, but creates one that it has deleted.
func TestManagedPolicyIsRestoredInItsSource(t *testing.T) {
	const (
		closed = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]"
		typo   = "podSelector: {matchLabels: {app: bd}}, policyTypes: [Ingress]"
		open   = closed + ", ingress: [{}]"
		flux   = "kustomize-controller"
		revert = " is managed by Flux, so revert the commit in its source"
	)
	for _, tt := range []struct {
		name, manager string
		happen        func(*rig)
		want          string
		purpose       advice.Purpose
	}{
		{"a mistyped selector", flux, func(r *rig) { r.object("shop/db", typo) }, "Policy shop/db" + revert, advice.Inspect},
		{"a wider rule", flux, func(r *rig) { r.object("shop/db", open) }, "Policy shop/db" + revert, advice.Inspect},
		{"a new policy", flux, func(r *rig) { r.object("shop/open", open) }, "Policy shop/open" + revert, advice.Inspect},
		{"the commit has other edits", flux, func(r *rig) { r.object("shop/db", open); r.object("shop/more", typo) }, "db" + revert, advice.Inspect},
		{"a deletion", flux, func(r *rig) { r.object("shop/db", "") }, "restore it: bulkhead undo 2; to accept", advice.Undo},
		{"no manager", "kubectl", func(r *rig) { r.object("shop/db", typo) }, "restore it: bulkhead undo 2; to accept", advice.Undo},
		{"the commit is reverted, and another loss remains", flux, func(r *rig) {
			r.object("shop/db", typo)
			r.pass(5 * time.Second)
			r.label("shop", nil)
			r.expect(revert)
			r.object("shop/db", closed)
		}, "restore it: bulkhead undo 3; to accept", advice.Undo},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.manager = tt.manager
			r.run("shop/db")
			r.object("shop/db", closed)
			r.label("shop", enforce)
			r.expect()

			tt.happen(r)
			if list := r.expect(tt.want).Details.Advice; len(list) != 1 || list[0].Purpose != tt.purpose {
				t.Errorf("got %+v, want one command with the purpose %s", list, tt.purpose)
			}
		})
	}
}

func TestManagedPolicyKeepsTheRemediesOfOtherNamespaces(t *testing.T) {
	const closed = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]"
	for name, tt := range map[string]struct{ edit, want string }{
		"its edit takes nothing": {closed + ", ingress: [{from: [{podSelector: {}}]}]", "restore it: bulkhead undo 2 -n shop;"},
		"its edit is a loss too": {closed + ", ingress: [{}]", "other losses: kubectl bulkhead policy history && bulkhead undo 2 -n shop;"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.manager = "helm"
			r.run("shop/db ops/db")
			r.objects(map[string]string{"shop/db": closed, "ops/db": closed})
			r.label("shop", enforce)
			r.label("ops", enforce)
			r.expect()

			r.objects(map[string]string{"shop/db": "", "ops/db": tt.edit})
			r.expect(tt.want)
		})
	}
}

func TestPluginDeclaresLoss(t *testing.T) {
	for _, tt := range []struct {
		name string
		edit api.ModeLabel
		age  time.Duration
		want []string
	}{
		{name: "the label", edit: api.ModeLabel{Namespace: "shop"}},
		{name: "an earlier command", edit: api.ModeLabel{Namespace: "shop"}, age: time.Hour, want: []string{"shop/db, shop/web lost"}},
		{name: "a redundant annotation", edit: api.ModeLabel{Namespace: "shop", Service: "db"}, want: []string{"shop/db, shop/web lost"}},
		{name: "one service", edit: api.ModeLabel{Namespace: "shop", Service: "db", Mode: "alert"}, want: []string{"high: shop/web lost"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newCluster(t)
			r.label("shop", nil)
			r.journal = []policyhistory.Entry{{Time: r.now.Add(-tt.age), Modes: []api.ModeEdit{{ModeLabel: tt.edit, Before: "enforce"}}}}
			r.expect(tt.want...)
		})
	}
}

func TestRevertedCommandDeclaresNoLaterLoss(t *testing.T) {
	r := newCluster(t)
	r.label("shop", nil)
	r.journal = []policyhistory.Entry{{Time: r.now, Modes: []api.ModeEdit{{ModeLabel: api.ModeLabel{Namespace: "shop"}, Before: "enforce"}}}}
	r.pass(5 * time.Second)
	r.label("shop", enforce)
	r.expect()

	r.label("shop", nil)
	r.expect("shop/db, shop/web lost mode enforce")
}

func TestTerminatingPodsLoseNothing(t *testing.T) {
	r := newCluster(t)
	r.label("shop", nil)
	r.deleted = "shop"
	r.pass(time.Hour)
	r.expect()
}

func TestPluginDeclaresDeletion(t *testing.T) {
	r := newCluster(t)
	began := r.now
	r.check(r.Desired.Update(t.Context(), desired.CauseFiles, func(p *desired.Plan) error {
		for ref := range p.Wanted {
			delete(p.Wanted, ref)
		}
		return nil
	}))
	r.expect("ops/api, shop/db, shop/web lost the isolation of ingress", "GlobalPolicy all", r.cfg.PolicyDir)

	// The plugin may write its entry late.
	deletion := api.PolicyText{PolicyName: api.PolicyName{Kind: "GlobalPolicy", Name: "all"}, Before: closeAll}
	r.journal = []policyhistory.Entry{{Began: began, Time: r.now, Policies: []api.PolicyText{deletion}}}
	r.expect()
}

func TestNextNodeTakesOver(t *testing.T) {
	r := newCluster(t, func(r *rig) { r.cfg.Cluster = &config.Cluster{} })
	r.Index.SetNodes(map[string]identity.NodeInfo{"b": {}, "c": {}})
	first := r.ledger
	r.cfg.Node, r.others = "c", []string{"b"}
	r.start()
	r.receiveLedger(first)

	r.label("shop", nil)
	r.expect() // b would report it
	r.others = nil
	r.expect("shop/db, shop/web lost mode enforce", "bulkhead mode shop/db enforce && bulkhead mode shop/web enforce")
}

func TestVanishedQuarantine(t *testing.T) {
	const order = `[{"kind": "service", "name": "db", "who": "alice"%s}]`
	r := newCluster(t)
	annotate := func(text, who string) {
		before := r.Desired.Snapshot()
		r.Desired.SetNamespaceQuarantines("shop", text)
		r.watcher.Quarantined(who, before, r.Desired.Snapshot())
	}
	annotate(fmt.Sprintf(order, ""), "alice")
	annotate("", "")
	r.expect("high", "shop/db lost its quarantine", "bulkhead quarantine shop/db")
	annotate(fmt.Sprintf(order, ""), "alice")
	r.expect()
	annotate(fmt.Sprintf(order, `, "lift": true`), "alice")
	r.expect()

	annotate(fmt.Sprintf(order, `, "until": "`+r.now.Add(time.Hour).Format(time.RFC3339)+`"`), "alice")
	annotate("", "")
	r.expect("bulkhead quarantine shop/db --for 1h;")
}

func TestNewServices(t *testing.T) {
	r := newRig(t)
	r.run("shop/db blog/db blog/web")
	r.write(strings.Replace(shopPolicy, "com.docker.compose.project: shop", "com.docker.compose.service: db", 1))
	r.expect()

	r.run("blog/cache shop/cache") // blog/web is not enforced
	r.expect("medium", "the new shop/cache;", "bulkhead protect shop/cache")
	r.run("shop/queue")
	r.expect("the new shop/cache, shop/queue;")
	r.apply(api.ApplyRequest{Mode: "alert", Services: []string{"default/shop-cache"}})
	r.ack(r.expect("the new shop/queue;").ID)
	r.expect()
	r.run("shop/mail") // shop/queue is not enforced
	r.expect()
}

func TestServiceOfAnotherHostIsNotNew(t *testing.T) {
	r := newRig(t)
	r.run("shop/db")
	r.write(strings.Replace(shopPolicy, "com.docker.compose.project: shop", "com.docker.compose.service: db", 1))
	r.expect()

	r.run("shop/web")
	remote := *r.Index.View().Workload("shop/web")
	remote.ID, remote.Name, remote.Node, remote.Local, remote.Source, remote.Addrs = "remote", "shop-web-2", "c", false, identity.SourceGossip, nil
	r.Index.Upsert(remote)
	r.expect()
}

func TestRenames(t *testing.T) {
	for _, tt := range []struct{ name, before, stop, start, decided, want string }{
		{name: "project", stop: "shop/db shop/web", start: "store/db store/web", want: "--map shop=store"},
		{name: "service", stop: "shop/db", start: "shop/sql", want: "--map shop/db=shop/sql"},
		{name: "a second environment", start: "store/db store/web"},
		{name: "an older project", before: "store/db store/web", stop: "shop/db shop/web"},
		{name: "another application", stop: "shop/db shop/web", start: "blog/db blog/app"},
		{name: "a decision", stop: "shop/db", start: "shop/sql", decided: "default/shop-sql"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			r.run(tt.before + " shop/db shop/web")
			closed := strings.Replace(shopPolicy, ", annotations: {bulkhead.dev/workload-mode: enforce}", "", 1)
			r.apply(api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: "shop.yaml", Data: closed}}})
			r.expect()
			r.end(tt.stop)
			r.run(tt.start)
			if tt.decided != "" {
				r.apply(api.ApplyRequest{Mode: "learn", Services: []string{tt.decided}})
			}

			if tt.want != "" {
				a := r.expect("high", tt.want)
				if warnings, _ := r.health.Problems(); len(warnings) != 1 || !strings.Contains(warnings[0].Text, tt.want) {
					t.Errorf("got the warnings %+v, want one with %q", warnings, tt.want)
				}
				r.ack(a.ID)
			}
			r.expect()
			if warnings, _ := r.health.Problems(); len(warnings) > 0 {
				t.Errorf("got the warnings %+v, want none", warnings)
			}
		})
	}
}

func TestAdviceSaysThatItIsPartial(t *testing.T) {
	r := newRig(t, inKubernetes)
	var orders []string
	for i := range 25 {
		r.run(fmt.Sprintf("shop/s%02d", i))
		orders = append(orders, fmt.Sprintf(`{"kind": "service", "name": "s%02d"}`, i))
	}
	annotate := func(orders []string) {
		before := r.Desired.Snapshot()
		r.Desired.SetNamespaceQuarantines("shop", "["+strings.Join(orders, ",")+"]")
		r.watcher.Quarantined("", before, r.Desired.Snapshot())
	}
	annotate(orders)
	r.expect()

	annotate(nil)
	r.expect("bulkhead quarantine shop/s19; these are the first 20 of 25 commands")
	annotate(orders[:20])
	r.expect("restore it: bulkhead quarantine shop/s20 &&", "shop/s24; to accept")
}

// The stand-in of a stopped service has no addresses, so it has to be compared in both families.
func TestStoppedServiceWithWideRule(t *testing.T) {
	for _, peers := range []string{"{network: world}", "{namespaceSelector: {}}", "{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: '::/0'}}"} {
		t.Run(peers, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/job")
			r.object("shop/job", "podSelector: {}, policyTypes: [Ingress, Egress], egress: [{to: ["+peers+"]}]")
			r.label("shop", enforce)
			r.expect()
			r.label("shop", map[string]string{"": "alert"})
			r.expect("bulkhead mode shop/job enforce")
			r.end("shop/job")
			r.expect("shop/job lost mode enforce (now alert);")
			r.label("shop", enforce)
			r.pass(time.Hour)
			r.expect()
		})
	}
}

func TestPodGainsIPv6(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/db")
	r.object("shop/db", "podSelector: {}, policyTypes: [Ingress, Egress], egress: [{to: [{network: world}]}]")
	r.label("shop", enforce)
	r.expect()
	pod := *r.db()
	pod.Addrs = append(slices.Clone(pod.Addrs), netip.MustParseAddr("fd00::1"))
	r.Index.Upsert(pod)
	r.expect()
}

func TestAlertNamesOnlyThePolicyBehindTheLoss(t *testing.T) {
	for _, spec := range []string{"", "podSelector: {}, isolate: false"} {
		r := newClosedShop(t)
		r.object("shop/web", "podSelector: {matchLabels: {app: web}}, policyTypes: [Egress]")
		r.expect()
		r.object("shop/web", "podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [{ports: [{port: 80}]}]")
		r.expect()
		r.object("shop/closed", spec)
		r.expect("that protection came from Policy shop/closed;")
	}
}
