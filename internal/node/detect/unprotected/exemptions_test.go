package unprotected_test

import (
	"testing"
	"time"
)

func TestOwnModeRacesWithItsPods(t *testing.T) {
	exempt := map[string]string{"": "enforce", "db": "alert"}
	for _, name := range []string{"reported late", "pod first"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.object("shop/closed", closeIn)
			r.label("shop", exempt)
			r.run("shop/db")
			r.expect()
			if name == "pod first" {
				r.end("shop/db")
				r.podStarting().happen()
				r.pass(5 * time.Second)
				r.label("shop", enforce)
			} else {
				r.label("shop", enforce)
				r.pass(5 * time.Second)
				pod := *r.db()
				r.end(pod.ID)
				pod.ID, pod.Name, pod.Since = pod.ID+"x", pod.Name+"x", r.now.Add(-6*time.Second)
				r.Index.Upsert(pod)
			}
			r.pass(5 * time.Second)
			r.label("shop", exempt)
			r.expect()
		})
	}
}

// The node still reports a pod that started just before its exemption was deleted.
func TestServiceIsDeletedSoonAfterItsStart(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.object("shop/closed", closeIn)
	r.label("shop", enforce)
	r.object("shop/db", dbExemption)
	r.run("shop/db")
	r.pass(10 * time.Second)
	r.deleted = "shop"
	r.object("shop/db", "")
	r.expect()
	r.deleted = ""
	r.pending("other", "app")
	r.pass(5 * time.Second)
	r.end("shop/db")
	r.expect()
	r.object("shop/db", dbExemption)
	r.podStarting().happen()
	r.expect()
}

func TestSharedExemptionIsRenamed(t *testing.T) {
	const all = "podSelector: {}, policyTypes: [Ingress], ingress: [{}]"
	r := newRig(t, inKubernetes)
	r.object("shop/closed", closeIn)
	r.label("shop", enforce)
	r.object("shop/open", all)
	r.run("shop/db shop/web shop/job")
	r.expect()
	r.end("shop/job")
	r.object("shop/open", "")
	r.pass(5 * time.Second)
	r.object("shop/renamed", all)
	r.run("shop/job")
	r.expect()
}

func TestRenameHidesNoWiderRule(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.object("shop/closed", "podSelector: {}, policyTypes: [Ingress, Egress]")
	r.label("shop", enforce)
	r.object("shop/db", dbExemption)
	r.run("shop/db")
	r.expect()
	r.object("shop/db", "")
	r.pass(5 * time.Second)
	r.object("shop/renamed", "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress, Egress], ingress: [{}], egress: [{}]")
	r.expect("shop/db lost the isolation of egress;", "bulkhead undo 2")
}
