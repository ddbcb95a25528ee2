package unprotected_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// The service has gained the restored protection while it was stopped, and its own alert is not due yet.
func TestUndoSparesAServiceThatIsDeployedAgain(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/web shop/db")
	r.expect()
	r.end("shop/db")
	r.object("shop/closed", closedShop)
	r.label("shop", enforce)
	r.expect()
	r.object("shop/closed", "")
	r.expect("shop/web lost", "bulkhead undo")

	r.run("shop/db")
	for _, text := range r.adviceFor("shop/web") {
		if strings.Contains(text, "bulkhead undo") {
			t.Errorf("got %q, want no undo", text)
		}
	}
	r.expect("the missing policies are untried for shop/db and could block calls, so write new ones: bulkhead protect shop/db shop/web;")
}

func TestUndoSparesNewServices(t *testing.T) {
	const (
		own     = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [{ports: [{port: 80}]}]"
		undo    = "restore it: bulkhead undo "
		cutOff  = "could cut off the newly deployed shop/db; instead, run: "
		protect = cutOff + "bulkhead protect shop/web;"
	)
	loseRule := func(r *rig) { r.object("shop/closed", ""); r.pass(time.Minute) }
	loseMode := func(r *rig) { r.label("shop", nil); r.pass(time.Minute) }
	deploy := func(r *rig) { r.run("shop/db"); r.pass(time.Minute) }
	end := func(r *rig) { r.end("shop/db") }
	write := func(spec string) func(*rig) { return func(r *rig) { r.object("shop/db", spec); r.pass(time.Minute) } }
	scaleToZero := func(r *rig) {
		r.controllers = []state.Controller{{Selector: metav1.LabelSelector{MatchLabels: map[string]string{"app": "db"}}}}
		end(r)
	}
	runJob := func(r *rig) {
		run := fmt.Sprint("db-", r.now.Unix())
		r.withoutAddress(func(x *identity.Workload) { x.ID, x.Name, x.Labels["batch.kubernetes.io/job-name"] = run, run, run })
		r.pass(time.Minute)
	}
	hear := func(r *rig) { r.Index.Hear(identity.Remembered{Namespace: "shop", Name: "db", Last: r.now}) }
	recall := func(r *rig) {
		longAgo := r.now.Add(-90 * 24 * time.Hour)
		r.Index.Remember([]identity.Remembered{{Namespace: "shop", Name: "db", Last: longAgo, LabelsSince: longAgo}})
	}
	runWith := func(label string) func(*rig) {
		return func(r *rig) {
			r.withoutAddress(func(x *identity.Workload) { x.ID, x.Local, x.Labels[label] = "shop/db", true, "5d8f7c9b6" })
			r.pass(time.Minute)
			r.Index.Withdraw("shop/db", identity.SourceKube)
		}
	}
	rollOut := func(r *rig) { r.setLabels(identity.Labels{"app": "db", "version": "2"}) }

	type steps = []func(*rig)
	for _, tt := range []struct {
		name  string
		steps steps
		want  string
	}{
		{"it follows the default deny", steps{loseRule, deploy}, protect},
		{"it follows the mode", steps{loseMode, deploy}, cutOff + "bulkhead mode shop/web enforce; a mode for one service"},
		{"it is created just before the loss", steps{func(r *rig) { r.withoutAddress() }, loseRule, deploy}, protect},
		{"its policy has never been enforced", steps{loseMode, write(own), deploy}, cutOff},
		{"it is scaled to zero", steps{loseRule, deploy, scaleToZero}, protect},
		{"it is a job that ends before a check", steps{loseRule, runJob}, protect},
		{"it is heard of before its pod", steps{loseRule, hear, deploy}, protect},
		{"it was removed long ago", steps{recall, loseRule, deploy}, protect},
		{"a Rollout is scaled to zero", steps{loseRule, runWith("rollouts-pod-template-hash")}, protect},
		{"its Deployment is deleted", steps{loseRule, runWith("pod-template-hash")}, undo},
		{"such a job has also run before", steps{runJob, loseRule, runJob}, undo},
		{"it has ended for good", steps{loseRule, deploy, end}, undo},
		{"its policy precedes the loss", steps{write(own), loseMode, deploy}, undo},
		{"it is in another namespace", steps{loseRule, func(r *rig) { r.run("ops/db") }}, undo},
		{"it is only a new version", steps{deploy, loseRule, rollOut}, undo},
		{"it brings the same isolation", steps{loseRule, write(own), deploy}, undo},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/web")
			r.object("shop/closed", closedShop)
			r.label("shop", enforce)
			r.expect()

			for _, step := range tt.steps {
				step(r)
			}
			r.expect("shop/web lost", tt.want)
		})
	}
}
