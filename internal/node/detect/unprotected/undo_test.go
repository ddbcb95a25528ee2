package unprotected_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestUndoRestoresTheLossAndNothingElse(t *testing.T) {
	const (
		closed   = "podSelector: {}, policyTypes: [Ingress]"
		webToDB  = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]"
		openPort = "podSelector: {}, policyTypes: [Ingress], ingress: [{ports: [{port: 80}]}]"
		ofJob    = "podSelector: {matchLabels: {app: backup}}, policyTypes: [Ingress]"
	)
	for _, tt := range []struct {
		name   string
		happen func(*rig)
		want   string
	}{
		{"a permission is deleted before the isolation", func(r *rig) {
			r.object("shop/db", "")
			r.pass(5 * time.Second)
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 2 && bulkhead undo 3;"},
		{"a permission was deleted long before", func(r *rig) {
			r.object("shop/db", "")
			r.pass(time.Minute)
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 3;"},
		{"a command has deleted a permission before", func(r *rig) {
			name := api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: "db"}
			r.journal = []policyhistory.Entry{{Time: r.now, Policies: []api.PolicyText{{PolicyName: name}}}}
			r.object("shop/db", "")
			r.pass(5 * time.Second)
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 3;"},
		{"the label was removed and set again before", func(r *rig) {
			r.label("shop", nil)
			r.pass(3 * time.Second)
			r.label("shop", enforce)
			r.pass(3 * time.Second)
			r.label("shop", nil)
		}, "restore it: bulkhead undo 4;"},
		{"the policy of a stopped job is deleted too", func(r *rig) {
			r.object("shop/backup", "")
			r.object("shop/db", "")
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 2;"},
		{"the policy of a service that is not enforced is deleted too", func(r *rig) {
			r.run("shop/db shop/web ops/api try/api")
			r.object("try/closed", closed)
			r.pass(time.Minute)
			r.object("try/closed", "")
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 3;"},
		{"the change also edits another namespace", func(r *rig) {
			r.object("ops/closed", openPort)
			r.label("shop", nil)
		}, "restore it: bulkhead undo 2 -n shop;"},
		{"the change also adds a permission", func(r *rig) {
			r.object("shop/closed", openPort)
			r.label("shop", nil)
		}, "restore it: bulkhead mode shop/db enforce && bulkhead mode shop/web enforce;"},
		{"the change also edits a policy that stays", func(r *rig) {
			r.object("shop/closed", "")
			r.object("shop/db", webToDB+", priority: 5")
		}, "or write new ones: bulkhead protect shop/web;"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db shop/web ops/api")
			for name, spec := range map[string]string{"shop/closed": closed, "shop/db": webToDB, "shop/backup": ofJob, "ops/closed": closed} {
				r.object(name, spec)
			}
			r.label("shop", enforce)
			r.label("ops", enforce)
			r.expect()

			tt.happen(r)
			r.expect(tt.want)
		})
	}
}
