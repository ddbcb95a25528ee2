//go:build !race

package unprotected_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// These policies isolate nothing, but the record must name them, or a command that deletes one would not be recognized.
func TestCommandDeletesAPolicyWithoutIsolation(t *testing.T) {
	specs := map[string]string{
		"shop/closed":  webIngress,
		"shop/node":    "podSelector: {}, isolate: false, allowNode: false",
		"shop/deny":    "podSelector: {}, isolate: false, ingress: [{action: Deny, ports: [{port: 22}]}]",
		"shop/lookups": "podSelector: {}, isolate: false, lookups: {names: [pay.example]}",
	}
	for _, deleted := range []string{"shop/node", "shop/deny", "shop/lookups"} {
		for kept := range specs {
			t.Run(deleted+" beside "+kept, func(t *testing.T) {
				r := newRig(t, inKubernetes)
				r.run("shop/web")
				r.objects(map[string]string{deleted: specs[deleted], kept: specs[kept]})
				r.label("shop", enforce)
				r.expect()

				r.command(deleted, "")
				r.expect()
			})
		}
	}
}

// modeCommand changes the mode of shop/web with the plugin. label is the mode of the namespace. Each value may be empty.
func (r *rig) modeCommand(label, before, after string) {
	modes := map[string]string{"": label, "web": after}
	maps.DeleteFunc(modes, func(_, mode string) bool { return mode == "" })
	r.label("shop", modes)
	edit := api.ModeEdit{ModeLabel: api.ModeLabel{Namespace: "shop", Service: "web", Mode: after}, Before: before}
	r.journal = slices.Insert(r.journal, 0, policyhistory.Entry{Time: r.now, Modes: []api.ModeEdit{edit}})
	r.pass(5 * time.Second)
}

// A command declares what it takes itself, and nothing that another tool takes, however long the alert has been open.
func TestCommandsDuringAnAlert(t *testing.T) {
	const lookups = closeOut + ", lookups: {names: [%q]}, egress: [{ports: [{port: %d}]}]"
	dropIngress := func(r *rig) { r.object("shop/in", "") }
	restoreIngress := func(r *rig) { r.pass(10 * time.Minute); r.object("shop/in", closeIn) }

	for _, tt := range []struct {
		name        string
		loss, later func(*rig)
		want        []string // none if the alert ends
	}{
		{"it takes another part", dropIngress, func(r *rig) { r.command("shop/out", "") },
			[]string{"shop/web lost the isolation of ingress;", "restore it: bulkhead undo 2;"}},
		{"the other loss then ends", dropIngress, func(r *rig) { r.command("shop/out", ""); restoreIngress(r) }, nil},
		{"no daemon watches it", dropIngress, func(r *rig) {
			r.stop()
			text := r.Desired.Snapshot().Policies.Set.Find(policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "out"}).Text
			r.object("shop/out", "")
			edit := api.PolicyText{PolicyName: r.changes[0].Policies[0].PolicyName, Before: text}
			r.journal = []policyhistory.Entry{{Time: r.now, Policies: []api.PolicyText{edit}}}
			r.start()
			restoreIngress(r)
		}, nil},

		{"a trial follows the loss of the mode", func(r *rig) { r.label("shop", nil) }, func(r *rig) {
			r.command("shop/in", closeIn+", priority: 5")
			r.modeCommand("", "", "alert")
		}, []string{"lost mode enforce"}},
		{"a trial is undone", dropIngress, func(r *rig) {
			r.modeCommand("enforce", "", "alert")
			r.command("shop/in", isolating("app: web", 80))
			r.command("shop/in", "")
			r.modeCommand("enforce", "alert", "")
		}, []string{"lost the isolation of ingress"}},
		{"the trial of a narrower rule is undone", func(r *rig) { r.object("shop/in", closeIn+", ingress: [{}]") }, func(r *rig) {
			r.modeCommand("enforce", "", "alert")
			r.command("shop/in", isolating("app: web", 80))
			r.command("shop/in", closeIn+", ingress: [{}]")
			r.modeCommand("enforce", "alert", "")
		}, []string{"lost the isolation of ingress"}},
		{"it repairs a part, and reverts that", func(r *rig) { r.objects(map[string]string{"shop/in": "", "shop/out": ""}) }, func(r *rig) {
			r.command("shop/in", closeIn)
			r.command("shop/in", "")
			r.object("shop/out", fmt.Sprintf(lookups, "pay.example", 443))
		}, []string{"lost the isolation of ingress"}},
		{"it repeats the tool's edit without effect", dropIngress, func(r *rig) {
			r.modeCommand("enforce", "", "alert")
			r.command("shop/in", closeIn)
			r.command("shop/web", webIngress)
			r.command("shop/in", "")
			r.command("shop/web", "")
			r.modeCommand("enforce", "alert", "")
		}, []string{"lost the isolation of ingress"}},
		{"it adds a wide rule, and removes it", dropIngress, func(r *rig) {
			r.command("shop/web", webIngress+", ingress: [{}]")
			r.command("shop/web", "")
		}, []string{"lost the isolation of ingress"}},
		{"it edits a list of lookups that allows every name", func(r *rig) { r.object("shop/out", fmt.Sprintf(lookups, "*", 443)) },
			func(r *rig) { r.command("shop/out", fmt.Sprintf(lookups, "*", 444)) }, []string{"lookups"}},
		{"it deletes one of two policies, and the tool the other", dropIngress, func(r *rig) {
			r.command("shop/web", "podSelector: {matchLabels: {app: web}}, policyTypes: [Egress]")
			r.command("shop/out", "")
			r.object("shop/web", "")
			restoreIngress(r)
		}, []string{"the isolation of egress"}},
		{"it lowers the mode for a while, and the tool takes more", dropIngress, func(r *rig) {
			r.modeCommand("enforce", "", "alert")
			r.pass(20 * time.Second)
			r.modeCommand("enforce", "alert", "enforce")
			r.object("shop/out", "")
			restoreIngress(r)
		}, []string{"the isolation of egress"}},
	} {
		for _, wait := range []time.Duration{30 * time.Second, 10 * time.Minute} {
			t.Run(fmt.Sprint(tt.name, " after ", wait), func(t *testing.T) {
				r := newRig(t, inKubernetes)
				r.run("shop/web")
				r.objects(map[string]string{"shop/in": closeIn, "shop/out": fmt.Sprintf(lookups, "pay.example", 443)})
				r.label("shop", enforce)
				r.expect()

				tt.loss(r)
				r.pass(wait)
				tt.later(r)
				r.expect(tt.want...)

				r.stop()
				r.start()
				r.expect(tt.want[:min(len(tt.want), 1)]...)
			})
		}
	}
}

// The plugin records a command when it has ended, which can be after the alert.
func TestLateEntryOfAModeCommand(t *testing.T) {
	r := newCluster(t)
	began := r.now
	r.label("shop", nil)
	r.expect("lost mode enforce")

	r.journal = []policyhistory.Entry{{Began: began, Time: r.now, Modes: r.changes[0].Modes}}
	r.expect()
}
