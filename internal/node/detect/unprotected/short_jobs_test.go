package unprotected_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestShortJobWithLessProtection(t *testing.T) {
	runBriefly := func(r *rig) {
		r.run("shop/db")
		r.pass(5 * time.Second)
		r.end("shop/db")
	}
	complete := func(r *rig) { // between two checks
		r.run("shop/db")
		pod := *r.db()
		r.end("shop/db")
		pod.Source, pod.Local, pod.Addrs, pod.Node = identity.SourceKube, false, nil, ""
		r.Index.Upsert(pod)
	}
	lose := func(r *rig) { r.object("shop/closed", ""); r.expect() }
	restore := func(r *rig) { r.object("shop/closed", closeIn); r.expect() }
	undo := []string{"shop/db lost the isolation of ingress;", "restore it: bulkhead undo 2;"}

	for _, tt := range []struct {
		name  string
		steps []func(*rig)
		want  []string
	}{
		{"it ends within the wait", []func(*rig){lose, runBriefly}, undo},
		{"it ends before a check", []func(*rig){lose, complete}, undo},
		{"it has completed before the loss", []func(*rig){complete, lose}, nil},
		{"it has run between two losses", []func(*rig){lose, restore, complete, lose}, nil},
		{"its policy returns within the wait", []func(*rig){lose, runBriefly, restore, lose}, nil},
		{"a command has declared the loss", []func(*rig){func(r *rig) { r.command("shop/closed", "") }, runBriefly}, nil},
		{"it is deleted after its policy", []func(*rig){func(r *rig) {
			r.run("shop/db")
			r.object("shop/closed", "")
			r.pass(5 * time.Second)
			r.end("shop/db")
		}}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db")
			r.object("shop/closed", closeIn)
			r.label("shop", enforce)
			r.expect()
			r.end("shop/db")

			for _, step := range tt.steps {
				step(r)
			}
			r.expect(tt.want...)
			restore(r)
		})
	}
}
