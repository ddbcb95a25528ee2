//go:build !race

package unprotected_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// deleteInTurn deletes each policy in a change of its own.
func (r *rig) deleteInTurn(names string) {
	for name := range strings.FieldsSeq(names) {
		r.object(name, "")
		r.now = r.now.Add(time.Second)
	}
}

// The first change of each case has the number 2.
func TestScopeAndOrderOfUndos(t *testing.T) {
	const (
		guard  = "podSelector: {}, policyTypes: [Ingress], priority: 10, ingress: [{action: Deny, ports: [{port: 80}]}]"
		dbOut  = "podSelector: {matchLabels: {app: db}}, policyTypes: [Egress]"
		webOut = "podSelector: {matchLabels: {app: web}}, policyTypes: [Egress]"
		wide   = ", ingress: [{from: [{namespaceSelector: {}}]}]"
		forNew = "podSelector: {matchLabels: {app: new}}, policyTypes: [Ingress]"
	)
	type specs = map[string]string
	exception, webOwn := allowing("app: web", 80)+", priority: 1", isolating("app: web", 80)
	inTurn := func(names string) func(*rig) { return func(r *rig) { r.deleteInTurn(names) } }
	anHourLater := func(edit specs) func(*rig) {
		return func(r *rig) { r.deleteInTurn("shop/closed"); r.pass(time.Hour); r.objects(edit) }
	}
	withUnused := specs{"shop/closed": closeIn, "shop/unused": allowing("app: job", 80)}

	for _, tt := range []struct {
		name     string
		policies specs
		happen   func(*rig)
		want     string
	}{
		{"a Deny rule needs its exception", specs{"shop/guard": guard, "shop/except": exception, "shop/web": webOwn},
			inTurn("shop/guard shop/except"), "it: bulkhead undo 3 && bulkhead undo 2; run all of them in this order"},
		{"it does not need a permission for another port",
			specs{"shop/guard": guard, "shop/ssh": allowing("app: web", 22), "shop/web": webOwn},
			func(r *rig) { r.deleteInTurn("shop/guard"); r.pass(time.Hour); r.deleteInTurn("shop/ssh") }, "it: bulkhead undo 2;"},
		{"an isolated pod needs only the permission that the undo takes",
			specs{
				"shop/metrics": isolating("app: db", 9090), "shop/web": webOwn,
				"shop/web-metrics": allowing("app: web", 9090), "shop/ssh": allowing("app: web", 22),
			},
			func(r *rig) {
				r.object("shop/metrics", isolating("app: web", 9090))
				r.pass(5 * time.Second)
				r.deleteInTurn("shop/web-metrics shop/ssh")
			}, "it: bulkhead undo 3 && bulkhead undo 2;"},
		{"one change deletes a Deny rule and its exception", specs{"shop/guard": guard, "shop/except": exception, "shop/web": webOwn},
			func(r *rig) { r.objects(specs{"shop/guard": "", "shop/except": ""}) }, "it: bulkhead undo 2;"},
		{"the exception is newer than the first loss", specs{"shop/guard": guard, "shop/web": webOwn, "shop/db": dbOut}, func(r *rig) {
			r.deleteInTurn("shop/db")
			r.pass(time.Hour)
			r.object("shop/except", exception)
			r.pass(time.Hour)
			r.deleteInTurn("shop/guard shop/except")
		}, "it: bulkhead undo 5 && bulkhead undo 4 && bulkhead undo 2;"},
		{"the exception returns first",
			specs{"shop/guard": guard, "shop/except": exception, "shop/web": webOwn, "shop/in": closeIn, "shop/out": closeOut},
			inTurn("shop/except shop/guard shop/out"), "it: bulkhead undo 2 && bulkhead undo 3 && bulkhead undo 4;"},
		{"a second loss follows that of the default deny", specs{"shop/closed": closeIn, "shop/out": closeOut, "shop/db": isolating("app: db", 5432)},
			func(r *rig) {
				r.end("shop/web")
				r.objects(specs{"shop/closed": "", "shop/out": ""})
				r.pass(time.Hour)
				r.deleteInTurn("shop/db")
			}, "it: bulkhead undo 3 && bulkhead undo 2;"},
		{"a permission in the other direction is revoked later",
			specs{"shop/closed": closeOut, "shop/in": closeIn, "shop/ssh": allowing("app: db", 22)},
			anHourLater(specs{"shop/ssh": ""}), "it: bulkhead undo 2;"},
		{"the default deny is deleted behind an allow-all", specs{"shop/closed": closeIn}, func(r *rig) {
			r.object("shop/open", closeIn+", ingress: [{}]")
			r.pass(time.Hour)
			r.deleteInTurn("shop/closed")
		}, "it: bulkhead undo 3 && bulkhead undo 2;"},
		{"a command follows a loss in two namespaces",
			specs{"shop/closed": closeIn, "ops/closed": closeIn, "shop/ssh": allowing("app: db", 22)}, func(r *rig) {
				r.deleteInTurn("shop/closed ops/closed")
				r.pass(10 * time.Minute)
				r.command("shop/ssh", "")
			}, "bulkhead protect "},
		{"a command precedes a loss in two namespaces",
			specs{"shop/closed": closeIn, "ops/closed": closeIn, "shop/ssh": allowing("app: db", 22)}, func(r *rig) {
				r.command("shop/ssh", "")
				r.deleteInTurn("shop/closed ops/closed")
			}, "it: bulkhead undo 4 && bulkhead undo 3;"},
		{"a command deletes the policy of a service that the default deny would cut off", specs{"shop/closed": closeIn, "shop/web": webOwn},
			func(r *rig) {
				r.deleteInTurn("shop/closed")
				r.pass(3 * time.Minute)
				r.command("shop/web", "")
			}, "bulkhead protect shop/db;"},
		{"a command opens one of the services later", specs{"shop/closed": closeIn}, func(r *rig) {
			r.deleteInTurn("shop/closed")
			r.pass(10 * time.Minute)
			r.command("shop/web", webIngress+", ingress: [{}]")
		}, "it: bulkhead undo 2;"},
		{"two policies each isolate a pod", specs{"shop/a": isolating("app: db", 80), "shop/b": isolating("app: db", 81)},
			inTurn("shop/a shop/b"), "bulkhead protect shop/db;"},
		{"their mode returns after them", specs{"shop/a": isolating("app: db", 80), "shop/b": isolating("app: db", 81)},
			func(r *rig) { r.deleteInTurn("shop/a shop/b"); r.label("shop", nil) },
			"it: bulkhead undo 2 && bulkhead undo 3 && bulkhead undo 4;"},

		{"a policy without a pod is deleted with the loss", withUnused, inTurn("shop/unused shop/closed"), "it: bulkhead undo 2 && bulkhead undo 3;"},
		{"it selects other pods than the lost policy", specs{"shop/db": dbOut, "shop/unused": allowing("app: job", 80)},
			inTurn("shop/unused shop/db"), "it: bulkhead undo 3;"},
		{"it may select the pods of another policy that returns",
			specs{"shop/db": dbOut, "shop/batch": isolating("tier: batch", 81), "shop/unused": allowing("app: job", 80)},
			inTurn("shop/batch shop/db shop/unused"), "it: bulkhead undo 4 && bulkhead undo 2 && bulkhead undo 3;"},
		{"the other policy only allows",
			specs{"shop/db": dbOut, "shop/all": "podSelector: {}, isolate: false, ingress: [{ports: [{port: 9090}]}]", "shop/unused": allowing("app: job", 80)},
			inTurn("shop/unused shop/all shop/db"), "it: bulkhead undo 3 && bulkhead undo 4;"},
		{"an allow-all has replaced it", withUnused, func(r *rig) {
			r.object("shop/open", closeIn+", ingress: [{}]")
			r.pass(time.Second)
			r.deleteInTurn("shop/unused")
		}, "it: bulkhead undo 3 && bulkhead undo 2;"},
		{"it is deleted later", withUnused, anHourLater(specs{"shop/unused": ""}), "it: bulkhead undo 2;"},
		{"it is renamed later", withUnused, anHourLater(specs{"shop/unused": "", "shop/job": allowing("app: job", 80)}), "it: bulkhead undo 2;"},
		{"it is deleted later, and then gets a pod", withUnused, func(r *rig) {
			anHourLater(specs{"shop/unused": ""})(r)
			r.pass(time.Minute)
			r.pending("shop", "job")
		}, "it: bulkhead undo 3 && bulkhead undo 2;"},
		{"a job first runs after the change that has deleted its policy too",
			specs{"shop/db": dbOut, "shop/job": isolating("app: job", 80)}, func(r *rig) {
				r.objects(specs{"shop/db": "", "shop/job": ""})
				r.pass(time.Minute)
				r.run("shop/job")
			}, "it: bulkhead undo 2;"},
		{"one change also deletes the permission of a pending pod",
			specs{"shop/closed": closeIn, "shop/db": dbOut, "shop/job": allowing("app: job", 80)}, func(r *rig) {
				r.pending("shop", "job")
				r.objects(specs{"shop/db": "", "shop/job": ""})
			}, "it: bulkhead undo 2;"},

		{"a command has just created the policy of a stopped job that gets a wide rule first", specs{"shop/web": webIngress}, func(r *rig) {
			r.run("shop/new")
			r.end("shop/new")
			r.command("shop/new", forNew)
			r.object("shop/new", forNew+wide)
			r.object("shop/web", webIngress+wide)
		}, "it: bulkhead undo 3;"},
		{"that command is older, and another one follows", specs{"shop/web": webIngress}, func(r *rig) {
			r.run("shop/new")
			r.end("shop/new")
			r.command("shop/new", forNew)
			r.pass(10 * time.Second)
			r.command("shop/db", dbOut)
			r.object("shop/new", forNew+wide)
			r.object("shop/web", webIngress+wide)
		}, "it: bulkhead undo 4;"},

		{"a service loses its exception from the mode", specs{"shop/closed": closeIn}, func(r *rig) {
			r.label("shop", map[string]string{"": "enforce", "web": "learn"})
			r.ack(r.expect("shop/web lost").ID)
			r.pass(time.Minute)
			r.label("shop", map[string]string{"web": "learn"})
			r.pass(5 * time.Second)
			r.label("shop", nil)
		}, "it: bulkhead mode shop/db enforce;"},
		{"it loses that exception while nothing isolates it", specs{"shop/closed": closeIn}, func(r *rig) {
			r.end("shop/web")
			r.label("shop", map[string]string{"": "enforce", "web": "learn"})
			r.pass(time.Minute)
			r.deleteInTurn("shop/closed")
			r.label("shop", enforce)
		}, "bulkhead protect shop/db;"},
		{"a policy of the same commit brings its mode", specs{"shop/closed": closeIn}, func(r *rig) {
			r.label("shop", map[string]string{"db": "enforce"})
			r.ack(r.expect("shop/web lost").ID)
			r.pass(time.Minute)
			r.carrier("shop/web", webOut)
			r.pass(time.Second)
			r.deleteInTurn("shop/closed")
		}, "bulkhead protect shop/db"},
		{"a command has enforced it just before the loss", specs{"shop/closed": closeIn}, func(r *rig) {
			r.end("shop/web")
			r.label("shop", map[string]string{"": "enforce", "web": "learn"})
			r.pass(time.Minute)
			r.label("shop", enforce)
			r.journal = []policyhistory.Entry{{Time: r.now, Modes: r.changes[0].Modes}}
			r.pass(5 * time.Second)
			r.deleteInTurn("shop/closed")
		}, "it: bulkhead undo 4;"},
		{"a new service gets a wide rule with the loss of the mode", specs{"shop/closed": closeIn, "shop/new": forNew}, func(r *rig) {
			r.label("shop", nil)
			r.object("shop/new", forNew+wide)
			r.run("shop/new")
		}, "it: bulkhead mode shop/db enforce && bulkhead mode shop/web enforce;"},

		{"the change also revokes a permission of a service that a command has weakened",
			specs{"shop/db": isolating("app: db", 5432), "shop/web": webOwn, "shop/ssh": allowing("app: web", 22), "shop/out": webOut},
			func(r *rig) {
				r.command("shop/out", "")
				r.objects(specs{"shop/db": "", "shop/ssh": ""})
			}, "bulkhead protect shop/db;"},
		{"another team accepts its part of a later change",
			specs{"shop/closed": closeIn, "shop/db": allowing("app: db", 5432), "ops/in": closeIn, "ops/out": closeOut},
			func(r *rig) {
				anHourLater(specs{"shop/db": "", "ops/in": ""})(r)
				r.pass(time.Minute)
				r.ack(r.alerts[1].ID)
			}, "it: bulkhead undo 3 -n shop && bulkhead undo 2;"},
		{"the change also hits a stopped service of another team", specs{"shop/closed": closeIn, "ops/in": closeIn}, func(r *rig) {
			r.end("ops/api")
			r.objects(specs{"shop/closed": "", "ops/in": ""})
		}, "it: bulkhead undo 2 -n shop;"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db shop/web ops/api")
			r.objects(tt.policies)
			r.label("shop", enforce)
			r.label("ops", enforce)
			r.expect()

			tt.happen(r)
			r.expect(tt.want)
		})
	}
}

// The stand-in of a stopped service has no role, so only its groups show that it needs the policy.
func TestUndoRestoresThePolicyOfAStoppedPrimary(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/db")
	r.controllers = []state.Controller{{Kind: "statefulset", Name: "web", Rolls: true}}
	r.object("shop/closed", closeIn)
	r.object("shop/primary", allowing("app: web, role: primary", 5432))
	r.label("shop", enforce)
	for i, role := range []string{"primary", "replica"} {
		r.runWeb(role, "stable", identity.ByOwner, labeled("role", role), inStatefulSet(fmt.Sprint(i), "a"))
	}
	r.expect()

	r.end("primary replica")
	r.deleteInTurn("shop/closed")
	r.pass(time.Minute)
	r.deleteInTurn("shop/primary")
	r.expect("restore it: bulkhead undo 3 && bulkhead undo 2;")
}

// A command writes one policy after the other, so the job gets its mode after the service that the alert names.
func TestUndoSoonAfterPoliciesHaveBroughtTheirModes(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/db shop/job")
	r.end("shop/job")
	for _, app := range []string{"db", "job"} {
		r.carrier("shop/"+app, isolating("app: "+app, 80))
		r.recordCommand()
	}
	r.object("shop/db", "")
	r.object("shop/job", "")
	r.expect("shop/db lost", "restore it: bulkhead undo 3;")
}

// carrier is like object, for a policy that carries the mode enforce.
func (r *rig) carrier(name, spec string) {
	r.mirror(func(p *desired.Plan) {
		r.planObject(p, name, spec)
		namespace, name, _ := strings.Cut(name, "/")
		ref := state.PolicyRef{Key: policy.Key{Kind: policy.KindPolicy, Namespace: namespace, Name: name}}
		text := strings.Replace(p.Wanted[ref].Text, "metadata: {", "metadata: {annotations: {"+policy.WorkloadModeAnnotation+": enforce}, ", 1)
		parsed, err := policytext.Parse(text)
		r.check(err)
		parsed.Text = text
		p.Wanted[ref] = state.Policy{Policy: *parsed, From: state.SourceKubernetes, Applied: p.At}
	})
}
