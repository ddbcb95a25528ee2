package unprotected_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	allowAPI = "podSelector: {matchLabels: {app: db}}, isolate: false, ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]"
	closeIn  = "podSelector: {}, policyTypes: [Ingress]"
	closeOut = "podSelector: {}, policyTypes: [Egress]"
	tryFirst = "try them first: bulkhead protect shop/db;"
	setMode  = "restore it: bulkhead mode shop/db enforce;"
)

// Only the policies that were last enforced are known to allow the calls of a service.
func TestAdviceEnforcesNoUntriedRules(t *testing.T) {
	const denySSH = "podSelector: {}, isolate: false, priority: 1, ingress: [{action: Deny, from: [{podSelector: {}}], ports: [{port: 22}]}]"
	allowWeb := strings.Replace(allowAPI, "app: api", "app: web", 1)
	alert := map[string]string{"": "alert"}
	for name, tt := range map[string]struct {
		happen func(*rig)
		want   string
	}{
		"a written mode":       {func(r *rig) { r.label("shop", alert) }, setMode},
		"with a deleted rule":  {func(r *rig) { r.label("shop", alert); r.object("shop/allow", "") }, tryFirst},
		"with a new isolation": {func(r *rig) { r.label("shop", alert); r.object("shop/out", closeOut) }, tryFirst},
		"with a renamed policy": {func(r *rig) {
			r.label("shop", alert)
			r.objects(map[string]string{"shop/allow": "", "shop/api": allowAPI})
		}, setMode},
		"the rule returns": {func(r *rig) {
			r.label("shop", alert)
			r.object("shop/allow", "")
			r.expect(tryFirst)
			r.object("shop/allow", allowAPI)
		}, setMode},
		"an isolation follows a removed label": {func(r *rig) {
			r.label("shop", nil)
			r.expect("bulkhead undo")
			r.object("shop/out", closeOut)
		}, tryFirst},
		"the isolation arrives first": {func(r *rig) { r.object("shop/out", closeOut); r.label("shop", alert) }, tryFirst},
		"the isolation precedes a removed label": {func(r *rig) {
			r.object("shop/out", closeOut)
			r.pass(5 * time.Second)
			r.label("shop", nil)
		}, tryFirst},
		"the isolation has been enforced": {func(r *rig) { r.object("shop/out", closeOut); r.expect(); r.label("shop", alert) }, setMode},
		"the loss began during a restart": {func(r *rig) {
			r.stop()
			r.label("shop", alert)
			r.start()
			r.expect(setMode)
			r.object("shop/out", closeOut)
		}, tryFirst},
		"a permission follows a removed label": {func(r *rig) {
			r.label("shop", nil)
			r.pass(time.Minute)
			r.object("shop/more", allowWeb)
		}, "restore it: bulkhead undo 2;"},
		"an isolation lies between two losses": {func(r *rig) {
			r.label("shop", nil)
			r.pass(time.Minute)
			r.object("shop/out", closeOut)
			r.pass(time.Minute)
			r.object("shop/closed", "")
		}, "bulkhead protect shop/db;"},
		"a permission is replaced while nothing isolates": {func(r *rig) {
			r.object("shop/closed", "")
			r.pass(time.Minute)
			r.object("shop/allow", allowWeb)
		}, "bulkhead protect shop/db;"},
		"with a new list of lookups": {func(r *rig) {
			r.label("shop", alert)
			r.object("shop/list", "podSelector: {}, isolate: false, lookups: {names: [pay.example]}")
		}, tryFirst},
		"a job has no pod until after a restart": {func(r *rig) {
			r.end("shop/db")
			r.label("shop", alert)
			r.object("shop/allow", "")
			r.expect()
			r.stop()
			r.start()
			r.run("shop/db")
		}, tryFirst},
		"a command for the service follows the isolation": {func(r *rig) {
			r.object("shop/out", closeOut)
			r.command("shop/more", allowWeb)
			r.label("shop", alert)
		}, tryFirst},
		"a command edits the isolation": {func(r *rig) {
			r.object("shop/out", closeOut)
			r.command("shop/out", closeOut+", egress: [{ports: [{port: 80}]}]")
			r.label("shop", alert)
		}, tryFirst},
		"a command has written the isolation": {func(r *rig) { r.command("shop/out", closeOut); r.label("shop", alert) }, setMode},
		"a command has deleted the rule":      {func(r *rig) { r.command("shop/allow", ""); r.label("shop", alert) }, setMode},
		"a command narrows a rule during the loss": {func(r *rig) {
			r.label("shop", nil)
			r.expect("bulkhead undo")
			r.command("shop/allow", allowWeb)
		}, tryFirst},
		"a command restores a deleted rule, and is undone": {func(r *rig) {
			r.label("shop", nil)
			r.object("shop/allow", "")
			r.expect("bulkhead undo")
			r.command("shop/allow", allowWeb)
			r.command("shop/allow", allowAPI)
			r.command("shop/allow", allowWeb)
		}, tryFirst},
		"a command follows the loss, by a clock that is behind": {func(r *rig) {
			r.userSkew = -40 * time.Second
			r.label("shop", nil)
			r.pass(20 * time.Second)
			r.command("shop/allow", allowWeb)
		}, tryFirst},
		"a command precedes the loss, by a clock that is ahead": {func(r *rig) {
			r.userSkew = 40 * time.Second
			r.command("shop/allow", allowWeb)
			r.label("shop", alert)
		}, setMode},
		"a command before the loss is recorded late": {func(r *rig) {
			r.command("shop/allow", allowWeb)
			journal := r.journal
			r.journal = nil
			r.label("shop", alert)
			r.object("other/p", closeOut)
			r.expect(tryFirst)
			r.journal = journal
		}, setMode},
		"a tool repeats an old command": {func(r *rig) {
			r.command("shop/allow", "")
			r.object("shop/allow", allowAPI)
			r.pass(5 * time.Minute)
			r.object("shop/allow", "")
			r.label("shop", alert)
		}, tryFirst},
		"a tool deletes the isolation that a command has just written": {func(r *rig) {
			r.command("shop/out", closeOut)
			r.objects(map[string]string{"shop/out": "", "shop/closed": ""})
		}, "restore it: bulkhead undo 3;"},
		"a tool repeats a recent command": {func(r *rig) {
			r.command("shop/allow", "")
			r.object("shop/allow", allowAPI)
			r.pass(20 * time.Second)
			r.object("shop/allow", "")
			r.label("shop", alert)
		}, tryFirst},
		"enforcement began after the isolation": {func(r *rig) {
			r.label("shop", alert)
			r.object("shop/out", closeOut)
			r.label("shop", enforce)
			r.pass(5 * time.Second)
			r.label("shop", alert)
		}, setMode},
		"no daemon has seen the isolation": {func(r *rig) {
			r.stop()
			r.label("shop", alert)
			r.object("shop/out", closeOut)
			r.start()
		}, tryFirst},
		"no daemon has seen it, during a reported loss": {func(r *rig) {
			r.label("shop", alert)
			r.expect(setMode)
			r.stop()
			r.object("shop/out", closeOut)
			r.start()
		}, tryFirst},
		"another daemon has advised the undo": {func(r *rig) {
			r.label("shop", nil)
			r.object("shop/allow", "")
			r.expect("bulkhead undo")
			r.stop()
			r.start()
			r.expect("bulkhead undo")
			r.object("shop/out", closeOut)
		}, tryFirst},
		"the daemon stops before it compares the isolation": {func(r *rig) {
			r.label("shop", alert)
			r.expect(setMode)
			r.object("shop/out", closeOut)
			r.stop()
			r.start()
		}, tryFirst},
		"no daemon has seen an edit in another namespace": {func(r *rig) {
			r.label("shop", alert)
			r.expect(setMode)
			r.stop()
			r.object("other/p", closeOut)
			r.start()
		}, setMode},
		"a tool reverts the permission of a command": {func(r *rig) {
			r.label("shop", alert)
			r.command("shop/more", allowWeb)
			r.object("shop/more", "")
		}, setMode},
		"a permission was enforced during a partial loss": {func(r *rig) {
			r.object("shop/out", closeOut)
			r.expect()
			r.object("shop/out", "")
			r.object("shop/more", allowWeb)
			r.expect("shop/db lost the isolation of egress")
			r.object("shop/more", "")
			r.label("shop", alert)
			r.object("shop/out", closeOut)
		}, tryFirst},
		"the mode is lost long after a policy": {func(r *rig) {
			r.object("shop/out", closeOut)
			r.expect()
			r.object("shop/out", "")
			r.expect("bulkhead undo 3;")
			r.label("shop", nil)
		}, "restore it: bulkhead undo 3 && bulkhead undo 4;"},
		"a permission that shortly preceded the loss is deleted": {func(r *rig) {
			r.command("shop/more", allowWeb)
			r.label("shop", alert)
			r.expect(setMode)
			r.object("shop/more", "")
		}, tryFirst},
		"the daemon stops under the emergency switch": {func(r *rig) {
			r.label("shop", alert)
			r.expect(setMode)
			r.apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
			r.object("shop/more", allowWeb)
			r.stop()
			r.start()
			r.apply(api.ApplyRequest{Do: api.DoLift})
		}, setMode},
		"that permission precedes a second loss": {func(r *rig) {
			r.object("shop/out", closeOut)
			r.expect()
			r.object("shop/out", "")
			r.expect("shop/db lost the isolation of egress")
			r.command("shop/more", allowWeb)
			r.label("shop", alert)
			r.pass(time.Minute)
			r.objects(map[string]string{"shop/out": closeOut, "shop/more": ""})
		}, tryFirst},
		"a Deny rule is deleted just before the isolation": {func(r *rig) {
			r.object("shop/deny", denySSH)
			r.expect()
			r.object("shop/deny", "")
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 3;"},
		"that Deny rule is restored by hand": {func(r *rig) {
			r.object("shop/deny", denySSH)
			r.expect()
			r.object("shop/deny", "")
			r.object("shop/closed", "")
			r.pass(time.Minute)
			r.object("shop/deny", denySSH)
		}, "restore it: bulkhead undo 3;"},
		"a permission just before a removed label is narrowed later": {func(r *rig) {
			r.command("shop/more", allowWeb)
			r.pass(10 * time.Second)
			r.label("shop", nil)
			r.pass(time.Minute)
			r.object("shop/more", allowAPI)
		}, tryFirst},
		"a permission just before a removed label is narrowed, and then deleted": {func(r *rig) {
			r.command("shop/more", allowWeb)
			r.pass(5 * time.Second)
			r.label("shop", nil)
			r.pass(time.Minute)
			r.object("shop/more", allowAPI)
			r.pass(time.Minute)
			r.object("shop/more", "")
		}, tryFirst},
		"a tool reverts the permission just before a removed label": {func(r *rig) {
			r.object("shop/more", allowAPI)
			r.expect()
			r.command("shop/more", allowWeb)
			r.pass(5 * time.Second)
			r.label("shop", nil)
			r.pass(time.Minute)
			r.object("shop/more", allowAPI)
		}, tryFirst},
		"a permission just before a removed label is denied later": {func(r *rig) {
			r.command("shop/more", allowWeb)
			r.pass(10 * time.Second)
			r.label("shop", nil)
			r.pass(time.Minute)
			r.object("shop/deny", "podSelector: {}, isolate: false, priority: 1, "+
				"ingress: [{action: Deny, from: [{podSelector: {matchLabels: {app: web}}}]}]")
		}, tryFirst},
		"a committed permission just before a removed label is narrowed later": {func(r *rig) {
			r.object("shop/more", allowWeb)
			r.pass(10 * time.Second)
			r.label("shop", nil)
			r.pass(time.Minute)
			r.object("shop/more", allowAPI)
		}, tryFirst},
		"an unseen isolation was then enforced": {func(r *rig) {
			r.stop()
			r.object("shop/out", closeOut)
			r.start()
			r.expect()
			r.label("shop", alert)
		}, setMode},
		"a restarted daemon gets other edits": {func(r *rig) {
			r.stop()
			r.start()
			r.object("other/p", closeOut)
			r.label("shop", alert)
		}, setMode},
		"a job is narrowed after a restart": {func(r *rig) {
			r.end("shop/db")
			r.label("shop", alert)
			r.expect()
			r.stop()
			r.start()
			r.expect()
			r.object("shop/allow", "")
			r.expect()
			r.run("shop/db")
		}, tryFirst},
		"a job is narrowed after two days": {func(r *rig) {
			r.end("shop/db")
			r.label("shop", alert)
			r.now = r.now.Add(48 * time.Hour)
			r.expect()
			r.object("shop/allow", "")
			r.expect()
			r.run("shop/db")
		}, tryFirst},
		"other writes come first": {func(r *rig) {
			for i := range 70 {
				r.object(fmt.Sprint("other/p", i), closeOut)
				r.watcher.Check(r.t.Context())
			}
			r.pass(10 * time.Second)
			r.object("shop/out", closeOut)
			r.pass(10 * time.Second)
			r.label("shop", alert)
		}, tryFirst},
		"a tool reverts a recent permission, and later deletes that policy": {func(r *rig) {
			r.command("shop/allow", allowWeb)
			r.pass(5 * time.Second)
			r.label("shop", nil)
			r.pass(time.Minute)
			r.object("shop/allow", allowAPI)
			r.pass(time.Minute)
			r.object("shop/allow", "")
		}, tryFirst},
		"a restart ends the undo": {func(r *rig) {
			r.label("shop", nil)
			r.object("shop/allow", "")
			r.expect("bulkhead undo")
			r.stop()
			r.restartHistory()
			r.start()
		}, tryFirst},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db")
			r.object("shop/closed", closeIn)
			r.object("shop/allow", allowAPI)
			r.label("shop", enforce)
			r.expect()

			tt.happen(r)
			r.expect(tt.want)
		})
	}
}

func TestLabelsAreNotRestoredForUntriedRules(t *testing.T) {
	isolate := func(r *rig) { r.object("shop/out", "podSelector: {matchLabels: {app: db}}, policyTypes: [Egress]") }
	mislabel := func(r *rig) { r.rollOut(identity.Labels{"app": "typo"}) }
	for name, happen := range map[string]func(*rig){
		"with the loss":     func(r *rig) { isolate(r); r.pass(5 * time.Second); mislabel(r) },
		"with a lower mode": func(r *rig) { mislabel(r); isolate(r); r.label("shop", map[string]string{"": "alert"}) },
		"under the switch, before a restart": func(r *rig) {
			mislabel(r)
			r.expect("kubectl -n shop patch")
			r.apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
			isolate(r)
			r.stop()
			r.start()
			r.apply(api.ApplyRequest{Do: api.DoLift})
		},
		"after the loss": func(r *rig) { mislabel(r); r.expect("kubectl -n shop patch"); isolate(r) },
		"after a rollback to the labels of a recent pod": func(r *rig) {
			first := *r.db()
			r.object("shop/out", "podSelector: {matchLabels: {version: '2'}}, policyTypes: [Egress], egress: [{ports: [{port: 80}]}]")
			r.rollOut(identity.Labels{"version": "2"})
			first.ID, first.Name, first.Addrs = "shop/old", "shop-db-2", nil
			r.Index.Upsert(first)
			r.expect()
			r.end("shop/old")
			r.expect()

			r.controllers[0].Labels["version"] = "1"
			r.setLabels(first.Labels)
			r.expect("kubectl -n shop patch")
			r.object("shop/out", "podSelector: {matchLabels: {version: '2'}}, policyTypes: [Egress]")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDeployment(t)
			happen(r)
			if a := r.expect("bulkhead protect shop/db;"); strings.Contains(a.Advice, "kubectl") {
				t.Errorf("got %q, want no advice to restore the labels", a.Advice)
			}
		})
	}
}
