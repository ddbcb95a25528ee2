package unprotected_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A command declares what it took when it ran, whatever labels the pods have by the time that the journal is read.
func TestCommandIsJudgedByTheLabelsOfItsTime(t *testing.T) {
	const (
		selectsDB = "podSelector: {matchLabels: {app: db}}, "
		closed    = selectsDB + "policyTypes: [Ingress]"
		egress    = selectsDB + "policyTypes: [Egress]"
		both      = selectsDB + "policyTypes: [Ingress, Egress]"
		renamed   = "podSelector: {matchLabels: {app: redis}}, policyTypes: [Ingress]"
		lostOne   = "shop/db lost the isolation of ingress;"
		lostBoth  = "shop/db lost the isolation of ingress and the isolation of egress;"
	)
	command := func(r *rig, name, before, after string) {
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
	relabel := func(r *rig) { r.setLabels(identity.Labels{"app": "redis"}) }

	for _, tt := range []struct {
		name, more string // the spec of a second policy
		happen     func(*rig)
		want       []string
	}{
		{"a deletion", egress, func(r *rig) { command(r, "more", egress, ""); relabel(r) }, []string{lostOne, "label pod"}},
		{"a deletion that is undone and redone", egress, func(r *rig) {
			command(r, "more", egress, "")
			command(r, "more", "", egress)
			command(r, "more", egress, "")
			relabel(r)
		}, []string{lostOne, "label pod"}},
		{"a deletion, and a label that no policy selects", egress, func(r *rig) {
			command(r, "more", egress, "")
			r.setLabels(identity.Labels{"app": "db", "version": "2"})
		}, nil},
		{"a deletion that is undone", egress, func(r *rig) {
			command(r, "more", egress, "")
			relabel(r)
			command(r, "more", "", egress)
		}, []string{lostBoth}},
		{"a deletion by another tool", egress, func(r *rig) { r.object("shop/more", ""); relabel(r) }, []string{lostBoth}},
		{"a deletion of a redundant policy", closed, func(r *rig) { command(r, "more", closed, ""); relabel(r) }, []string{lostOne}},
		{"a deletion of a partly redundant policy", both, func(r *rig) { command(r, "more", both, ""); relabel(r) }, []string{lostOne}},
		{"a deletion after the label", egress, func(r *rig) { relabel(r); command(r, "more", egress, "") }, []string{lostBoth}},
		{"a new selector after a lost mode", closed, func(r *rig) {
			r.label("shop", nil)
			r.pass(5 * time.Second)
			relabel(r)
			command(r, "db", closed, renamed)
		}, []string{"shop/db lost mode enforce"}},
		{"a narrower selector that a later label evades", egress, func(r *rig) {
			command(r, "db", closed, "podSelector: {matchLabels: {app: db}, matchExpressions: [{key: exempt, operator: DoesNotExist}]}, policyTypes: [Ingress]")
			r.setLabels(identity.Labels{"app": "db", "exempt": "true"})
		}, []string{lostOne}},
		{"an open policy that a later label selects", egress, func(r *rig) {
			command(r, "open", "", "podSelector: {matchLabels: {debug: all}}, ingress: [{}]")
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
