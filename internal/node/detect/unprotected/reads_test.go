package unprotected_test

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestOpenAlertReadsOnceAMinute(t *testing.T) {
	for command, happen := range map[string]func(*rig){
		"patch deployment": func(r *rig) { r.rollOut(identity.Labels{"app": "redis"}) },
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
