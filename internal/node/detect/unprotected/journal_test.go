package unprotected_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	selectsDB = "podSelector: {matchLabels: {app: db}}, "
	closed    = selectsDB + "policyTypes: [Ingress]"
	egress    = selectsDB + "policyTypes: [Egress]"
	both      = selectsDB + "policyTypes: [Ingress, Egress]"
	renamed   = "podSelector: {matchLabels: {app: redis}}, policyTypes: [Ingress]"
	lostOne   = "shop/db lost the isolation of ingress;"
	lostBoth  = "shop/db lost the isolation of ingress and the isolation of egress;"
)

// edit changes a policy of shop with the plugin.
func (r *rig) edit(name, before, after string) {
	text := func(spec string) string {
		if spec == "" {
			return ""
		}
		return fmt.Sprintf("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: shop}, spec: {%s}}", name, spec)
	}
	edit := api.PolicyText{PolicyName: api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: name}, Before: text(before), After: text(after)}
	r.now = r.now.Add(time.Second)
	r.object("shop/"+name, after)
	r.journal = append(r.journal, policyhistory.Entry{Time: r.now, Policies: []api.PolicyText{edit}})
	r.pass(5 * time.Second)
}

// A command declares what it took when it ran, whatever labels the pods have by the time that the journal is read.
func TestCommandIsJudgedByTheLabelsOfItsTime(t *testing.T) {
	relabel := func(r *rig) { r.setLabels(identity.Labels{"app": "redis"}) }

	for _, tt := range []struct {
		name, more string // the spec of a second policy
		happen     func(*rig)
		want       []string
	}{
		{"a deletion", egress, func(r *rig) { r.edit("more", egress, ""); relabel(r) }, []string{lostOne, "came from Policy shop/db;", "label pod"}},
		{"a deletion that is undone and redone", egress, func(r *rig) {
			r.edit("more", egress, "")
			r.edit("more", "", egress)
			r.edit("more", egress, "")
			relabel(r)
		}, []string{lostOne, "label pod"}},
		{"a deletion, and a label that no policy selects", egress, func(r *rig) {
			r.edit("more", egress, "")
			r.setLabels(identity.Labels{"app": "db", "version": "2"})
		}, nil},
		{"a deletion that is undone", egress, func(r *rig) {
			r.edit("more", egress, "")
			relabel(r)
			r.edit("more", "", egress)
		}, []string{lostBoth}},
		{"a deletion by another tool", egress, func(r *rig) { r.object("shop/more", ""); relabel(r) }, []string{lostBoth}},
		{"a deletion of a redundant policy", closed, func(r *rig) { r.edit("more", closed, ""); relabel(r) }, []string{lostOne}},
		{"a deletion of a partly redundant policy", both, func(r *rig) { r.edit("more", both, ""); relabel(r) }, []string{lostOne}},
		{"a deletion after the label", egress, func(r *rig) { relabel(r); r.edit("more", egress, "") }, []string{lostBoth}},
		{"a new selector after a lost mode", closed, func(r *rig) {
			r.label("shop", nil)
			r.pass(5 * time.Second)
			relabel(r)
			r.edit("db", closed, renamed)
		}, []string{"shop/db lost mode enforce"}},
		{"a narrower selector that a later label evades", egress, func(r *rig) {
			r.edit("db", closed, "podSelector: {matchLabels: {app: db}, matchExpressions: [{key: exempt, operator: DoesNotExist}]}, policyTypes: [Ingress]")
			r.setLabels(identity.Labels{"app": "db", "exempt": "true"})
		}, []string{lostOne}},
		{"an open policy that a later label selects", egress, func(r *rig) {
			r.edit("open", "", "podSelector: {matchLabels: {debug: all}}, ingress: [{}]")
			r.setLabels(identity.Labels{"app": "db", "debug": "all"})
		}, []string{lostOne}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db")
			r.objects(map[string]string{"shop/db": closed, "shop/more": tt.more})
			r.label("shop", enforce)
			r.expect()

			tt.happen(r)
			r.expect(tt.want...)
		})
	}
}

// A rollout is no cause of a loss, also if the daemon does not know the edit that was.
func TestCommandDuringRollout(t *testing.T) {
	const (
		byTier  = "podSelector: {matchLabels: {tier: data}}, policyTypes: [Ingress, Egress]"
		onlyOne = `podSelector: {matchLabels: {app: db, version: "%d"}}, policyTypes: [Egress]`
	)
	version := func(n string) identity.Labels { return identity.Labels{"app": "db", "tier": "data", "version": n} }
	replica := func(r *rig, labels identity.Labels) {
		pod := *r.db()
		pod.ID, pod.Name, pod.Addrs, pod.Labels = "shop/db2", "shop-db-2", []netip.Addr{netip.MustParseAddr("10.1.0.1")}, labels
		r.Index.Upsert(pod)
	}
	restart := func(r *rig) { r.stop(); r.start() }

	for _, tt := range []struct {
		name, more string // the spec of a second policy
		happen     func(*rig)
		want       []string
	}{
		{"a restart", egress, func(r *rig) { r.edit("more", egress, ""); restart(r); r.setLabels(version("2")) }, nil},
		{"a restart and two versions", egress, func(r *rig) { r.edit("more", egress, ""); restart(r); replica(r, version("2")) }, nil},
		{"a record without labels", egress, func(r *rig) {
			r.setLabels(identity.Labels{"app": "db", "long": strings.Repeat("x", 1024)})
			r.expect()
			r.edit("more", egress, "")
			restart(r)
			r.setLabels(version("2"))
		}, nil},
		{"a stopped service", egress, func(r *rig) {
			r.end("shop/db")
			r.edit("more", egress, "")
			r.expect()
			r.run("shop/db")
			r.setLabels(version("2"))
		}, nil},
		{"merged causes", egress, func(r *rig) {
			for i := range 64 {
				r.object(fmt.Sprint("ops/p", i), closed)
			}
			r.edit("more", egress, "")
			r.setLabels(version("2"))
		}, nil},
		{"only the old version stays selected", egress, func(r *rig) { replica(r, version("2")); r.edit("more", egress, fmt.Sprintf(onlyOne, 1)) }, nil},
		{"only the new version stays selected", egress, func(r *rig) { replica(r, version("2")); r.edit("more", egress, fmt.Sprintf(onlyOne, 2)) }, nil},
		{"a replica without a label", byTier, func(r *rig) {
			r.edit("more", byTier, "")
			replica(r, identity.Labels{"tier": "data"})
		}, []string{lostOne}},
		{"an open policy that selects a later replica", egress, func(r *rig) {
			r.edit("open", "", "podSelector: {matchLabels: {debug: all}}, ingress: [{}]")
			r.setLabels(patched(version("1"), identity.Labels{"debug": "all"}))
			replica(r, version("1"))
		}, []string{lostOne}},
		{"a restart and a lost label", byTier, func(r *rig) {
			r.edit("more", byTier, "")
			restart(r)
			r.setLabels(identity.Labels{"tier": "data"})
		}, []string{lostOne}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db")
			r.setLabels(version("1"))
			r.objects(map[string]string{"shop/db": closed, "shop/more": tt.more})
			r.label("shop", enforce)
			r.expect()

			tt.happen(r)
			r.expect(tt.want...)
		})
	}
}
