package unprotected_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

func TestOpenAlertReadsOnceAMinute(t *testing.T) {
	for command, happen := range map[string]func(*rig){
		"patch deployment": func(r *rig) { r.rollOut(identity.Labels{"app": "redis"}) },
		"policy history":   func(r *rig) { r.manager = "helm"; r.object("shop/db", "podSelector: {}, ingress: [{}]") },
		"bulkhead undo":    func(r *rig) { r.object("shop/db", "") },
	} {
		t.Run(command, func(t *testing.T) {
			r := newDeployment(t)
			happen(r)
			r.expect(command)
			r.reads = 0
			r.pass(10 * time.Minute)
			if r.reads != 10 {
				t.Errorf("got %d reads in 10 minutes", r.reads)
			}
		})
	}
}

func TestTemplatesAreReadOnlyForNewLabels(t *testing.T) {
	r := newDeployment(t)
	r.reads = 0
	r.rollOut(nil)
	r.stop()
	r.start()
	if r.pass(2 * time.Hour); r.reads != 0 {
		t.Errorf("got %d reads for a rollout and a restart", r.reads)
	}
	r.rollOut(identity.Labels{"version": "2"})
	if r.pass(2 * time.Hour); r.reads != 1 {
		t.Errorf("got %d reads for a new label", r.reads)
	}
}

func TestAdviceFollowsAChangeAtOnce(t *testing.T) {
	r := newDeployment(t)
	r.object("shop/db", "")
	r.expect("bulkhead undo")
	r.pass(30 * time.Second)
	r.reads = 0
	r.object("ops/api", "podSelector: {}")
	r.pass(5 * time.Second)
	if r.reads != 1 {
		t.Errorf("got %d reads after a change", r.reads)
	}
}

func TestAdviceIsNewerThanTheLoss(t *testing.T) {
	for name, pause := range map[string]time.Duration{"the alert stays open": 0, "the alert has closed": 5 * time.Second} {
		t.Run(name, func(t *testing.T) {
			r := newDeployment(t)
			r.rollOut(identity.Labels{"app": "redis"})
			r.pass(20 * time.Second)
			r.kubectl(r.alerts[0].Details.Advice[0].Command)
			r.pass(pause)

			r.setLabels(patched(r.db().Labels, identity.Labels{"app": ""}))
			r.pass(20 * time.Second)
			r.kubectl(r.alerts[len(r.alerts)-1].Details.Advice[0].Command)
			if a := r.alerts[len(r.alerts)-1]; !strings.Contains(a.Advice, "label pod shop-db-1 --overwrite app=db") {
				t.Errorf("got %q, want the label for the pod, because the template has it", a.Advice)
			}
			r.expect()
		})
	}
}

func TestNextDaemonReplacesOutdatedAdvice(t *testing.T) {
	t.Run("labels", func(t *testing.T) {
		r := newDeployment(t)
		r.rollOut(identity.Labels{"app": "redis"})
		r.expect("patch deployment")
		r.stop()
		r.controllers[0].Labels["app"] = "db"
		r.start()
		r.expect("label pod")
	})
	t.Run("undo", func(t *testing.T) {
		r := newDeployment(t)
		r.object("shop/db", "")
		r.expect("bulkhead undo 2")
		r.stop()
		r.start() // with the history, as on a node that takes over
		r.expect("done by flux", "bulkhead undo 2")

		r.stop()
		r.restartHistory()
		r.start()
		r.expect("that protection came from Policy shop/db", "restore the missing policies from their source, or write new ones: bulkhead protect shop/db;")
	})
}

func TestStoppedServicesShareTheirReads(t *testing.T) {
	r := newRig(t, inKubernetes)
	var ids []string
	for i := range 10 {
		name := fmt.Sprint("s", i)
		ids = append(ids, "shop/"+name)
		r.run("shop/" + name)
		pod := *r.Index.View().Workload("shop/" + name)
		pod.Labels = identity.Labels{"app": name, "pod-template-hash": "a"}
		r.Index.Upsert(pod)
		r.controllers = append(r.controllers, state.Controller{Kind: "deployment", Name: "shop-" + name, Rolls: true, Labels: identity.Labels{"app": name}})
	}
	r.object("shop/all", "podSelector: {}, policyTypes: [Ingress]")
	r.label("shop", enforce)
	r.expect()
	r.object("shop/all", "")
	r.expect("lost")
	r.end(strings.Join(ids, " ")) // scaled to zero
	r.expect("lost")
	r.reads = 0
	if r.pass(10 * time.Minute); r.reads > 20 {
		t.Errorf("got %d reads in 10 minutes", r.reads)
	}
}
