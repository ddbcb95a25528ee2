package unprotected_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// runBriefly runs shop/db for one check.
func (r *rig) runBriefly() {
	r.run("shop/db")
	r.pass(5 * time.Second)
	r.end("shop/db")
}

// labelByCommand sets the modes of the namespace shop with the plugin.
func (r *rig) labelByCommand(modes map[string]string) {
	r.label("shop", modes)
	r.journal = slices.Insert(r.journal, 0, policyhistory.Entry{Time: r.now, Modes: r.changes[0].Modes})
}

// withoutAddress adds a pod of shop/db that is being created, or that has completed between two checks.
func (r *rig) withoutAddress(edits ...func(*identity.Workload)) {
	r.now = r.now.Add(time.Second)
	pod := identity.Workload{
		ID: "shop/next", Namespace: "shop", Name: "db-2", Source: identity.SourceKube, Since: r.now,
		Labels: identity.Labels{"app": "db"}, Service: identity.Service{Namespace: "shop", Name: "db"},
	}
	for _, edit := range edits {
		edit(&pod)
	}
	r.Index.Upsert(pod)
}

func TestShortJobWithLessProtection(t *testing.T) {
	const own = "podSelector: {matchLabels: {app: db, version: '1'}}, policyTypes: [Ingress]"
	version := func(v string) func(*identity.Workload) { return func(x *identity.Workload) { x.Labels["version"] = v } }
	attached := func(x *identity.Workload) { x.ID, x.Local, x.Source = "shop/db", true, identity.SourceCNI }
	start := func(r *rig) { r.withoutAddress(version("1"), attached) }
	run := func(r *rig) { start(r); r.pass(5 * time.Second); r.end("shop/db") }
	complete := func(r *rig) { r.withoutAddress(version("1")) }
	remove := func(r *rig) { r.object("shop/db", "") }
	lose := func(r *rig) { remove(r); r.expect() }
	restore := func(r *rig) { r.object("shop/db", own); r.expect() }
	wait := func(r *rig) { r.pass(time.Minute) }
	undo := []string{"shop/db lost the isolation of ingress;", "restore it: bulkhead undo 2;"}

	type steps = []func(*rig)
	for _, tt := range []struct {
		name  string
		steps steps
		want  []string
	}{
		{"it ends within the wait", steps{lose, run}, undo},
		{"it ends before a check", steps{lose, complete}, undo},
		{"it has completed before the loss", steps{complete, lose}, nil},
		{"it has run between two losses", steps{lose, restore, complete, lose}, nil},
		{"its policy returns within the wait", steps{lose, run, restore, lose}, nil},
		{"a command has declared the loss", steps{func(r *rig) { r.command("shop/db", "") }, wait, run}, nil},
		{"it is deleted after its policy", steps{start, remove, run}, nil},
		{"it starts while it is being deleted", steps{remove, run}, nil},
		{"it moves to the network of the node", steps{lose, func(r *rig) {
			r.withoutAddress(func(x *identity.Workload) { x.HostNetwork = true })
		}}, nil},
		{"its labels change with the selector", steps{
			func(r *rig) { r.object("shop/db", strings.Replace(own, "'1'", "'2'", 1)) }, wait,
			func(r *rig) { r.withoutAddress(version("2")) },
		}, nil},
		{"a command lowers its mode after a repair", steps{lose, run, wait, restore, func(r *rig) {
			r.labelByCommand(map[string]string{"": "enforce", "db": "alert"})
		}, wait, run}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			start(r)
			r.object("shop/db", own)
			r.label("shop", enforce)
			r.expect()
			r.end("shop/db")

			for _, step := range tt.steps {
				step(r)
			}
			if r.expect(tt.want...); tt.want != nil {
				restore(r)
			}
		})
	}
}

func TestShortJobOnAHost(t *testing.T) {
	r := newRig(t)
	r.run("shop/db")
	r.write(shopPolicy)
	r.expect()
	r.end("shop/db")

	r.write("")
	r.expect()
	r.runBriefly()
	r.expect("shop/db lost")
	r.write(shopPolicy)
	r.expect()

	r.apply(api.ApplyRequest{Mode: "alert", Services: []string{"default/shop-db"}})
	r.expect()
	r.runBriefly()
	r.expect()
}

// newStoppedJob returns a namespace with a default deny, in which shop/web runs and shop/db has ended.
func newStoppedJob(t *testing.T) *rig {
	r := newRig(t, inKubernetes)
	r.run("shop/db shop/web")
	r.objects(map[string]string{"shop/closed": closeIn, "shop/allow": allowAPI})
	r.label("shop", enforce)
	r.expect()
	r.end("shop/db")
	return r
}

func TestStoppedJobForgetsARepairedLoss(t *testing.T) {
	r := newStoppedJob(t)
	r.object("shop/closed", "")
	r.expect("shop/web lost")
	r.object("shop/closed", closeIn)
	r.expect()

	r.object("shop/closed", "")
	r.expect("shop/web lost")
	r.runBriefly()
	r.expect("shop/db, shop/web lost", "restore it: bulkhead undo 4;")
}

func TestRepairDoesNotTryTheRulesOfAStoppedJob(t *testing.T) {
	for name, set := range map[string]func(r *rig, exists bool){
		"mode":         func(r *rig, exists bool) { r.label("shop", map[bool]map[string]string{true: enforce}[exists]) },
		"default deny": func(r *rig, exists bool) { r.object("shop/closed", map[bool]string{true: closeIn}[exists]) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newStoppedJob(t)
			r.end("shop/web")
			set(r, false)
			r.object("shop/allow", "")
			r.expect()
			set(r, true)
			r.expect()

			set(r, false)
			r.expect()
			r.runBriefly()
			r.expect("bulkhead protect shop/db;")
		})
	}
}

func TestServiceReturnsWithItsExemption(t *testing.T) {
	exempt := map[string]string{"": "enforce", "db": "learn"}
	for name, exemption := range map[string]struct{ add, remove func(*rig) }{
		"a wide rule": {func(r *rig) { r.object("shop/db", dbExemption) }, func(r *rig) { r.object("shop/db", "") }},
		"a mode":      {func(r *rig) { r.label("shop", exempt) }, func(r *rig) { r.label("shop", enforce) }},
	} {
		for _, tt := range []struct {
			name      string
			uninstall func(*rig)
			want      []string
		}{
			{"the pod goes first", func(r *rig) { r.end("shop/db"); exemption.remove(r); r.expect() }, nil},
			{"the pod goes last", func(r *rig) { exemption.remove(r); r.pass(5 * time.Second); r.end("shop/db"); r.expect() }, nil},
			{"it returns before a check", func(r *rig) { exemption.remove(r); r.pass(5 * time.Second); r.end("shop/db") }, nil},
			{"the default deny returns before it", func(r *rig) {
				r.end("shop/db")
				r.object("shop/closed", "")
				exemption.remove(r)
				r.expect()
				r.object("shop/closed", closeIn)
				r.expect()
			}, nil},
			{"the pod goes last, and the default deny returns before it", func(r *rig) {
				exemption.remove(r)
				r.pass(5 * time.Second)
				r.end("shop/db")
				r.object("shop/closed", "")
				r.expect()
				r.object("shop/closed", closeIn)
				r.expect()
			}, nil},
			{"the pod stays", func(r *rig) { exemption.remove(r); r.pass(5 * time.Second) }, []string{"shop/db lost"}},
			{"the pod has run without it", func(r *rig) { exemption.remove(r); r.expect(); r.end("shop/db") }, []string{"shop/db lost"}},
		} {
			t.Run(name+", and "+tt.name, func(t *testing.T) {
				r := newRig(t, inKubernetes)
				r.object("shop/closed", closeIn)
				r.label("shop", enforce)
				exemption.add(r)
				r.run("shop/db")
				r.expect()

				tt.uninstall(r)
				exemption.add(r)
				r.pass(5 * time.Second)
				if r.db() == nil {
					r.run("shop/db")
				}
				r.expect(tt.want...)
			})
		}
	}
}

// The pods and the policies of an installation change at the same time, and reach the daemon in any order.
func TestExemptionRacesWithItsPods(t *testing.T) {
	exempt := func(r *rig) { r.object("shop/db", dbExemption) }
	remove := func(r *rig) { r.object("shop/db", "") }
	wait := func(d time.Duration) func(*rig) { return func(r *rig) { r.pass(d) } }
	check := wait(5 * time.Second)
	settle := func(r *rig) { r.expect() }
	endOld := func(r *rig) { r.end("shop/db") }
	startNew := func(r *rig) { r.podStarting().happen() }
	restate := func(r *rig) { // another source reports a later start for the same pod
		pod := *r.db()
		pod.Since = pod.Since.Add(3 * time.Second)
		r.Index.Upsert(pod)
	}
	reportLate := func(r *rig) { // a pod has replaced the others before the last check, but is reported only now
		pod := *r.Index.View().In("shop")[0]
		r.end(pod.ID)
		pod.ID, pod.Name, pod.Since = pod.ID+"x", pod.Name+"x", r.now.Add(-6*time.Second)
		r.Index.Upsert(pod)
	}
	rename := func(r *rig) {
		pod := *r.db()
		pod.Name = "renamed"
		r.Index.Upsert(pod)
	}
	lag := func(r *rig) { r.now = r.now.Add(time.Minute) } // without a check
	exemptAsOther := func(r *rig) { r.object("shop/renamed", dbExemption) }
	endLate := func(r *rig) { r.end("shop/dbx") }
	linger := func(r *rig) { // the node reports the old pod after its object is gone
		r.deleted = "shop"
		remove(r)
		r.expect()
		r.deleted = ""
		r.pending("other", "app")
	}

	type steps = []func(*rig)
	for _, tt := range []struct {
		name  string
		steps steps
		want  []string
	}{
		{"the old pod outlasts its object", steps{linger, check, endOld, settle, exempt, startNew}, nil},
		{"the old pod keeps running", steps{linger, wait(time.Minute), endOld, settle, exempt, startNew}, []string{"shop/db lost"}},
		{"the new pod precedes the rule", steps{linger, endOld, settle, startNew, exempt}, nil},
		{"a check sees the new pod before the rule", steps{linger, endOld, settle, startNew, check, exempt}, nil},
		{"the rule comes much later", steps{linger, endOld, settle, startNew, wait(25 * time.Second), exempt}, []string{"shop/db lost"}},
		{"no check sees it stopped", steps{remove, check, endOld, startNew, exempt}, nil},
		{"the rule returns while the old pod lingers", steps{linger, check, exempt, endOld, startNew}, nil},
		{"the new pod follows the lingering one at once", steps{linger, check, endOld, startNew, exempt}, nil},
		{"a check sees both pods", steps{linger, startNew, check, endOld, exempt}, nil},
		{"the first new pod ends before the rule", steps{endOld, remove, check, (*rig).runBriefly, exempt, check, startNew}, nil},
		{"it ends long before the rule", steps{
			endOld, remove, check, (*rig).runBriefly, settle, exempt, check, startNew,
		}, []string{"shop/db lost"}},
		{"the old pod stays beside the new one", steps{remove, check, startNew, exempt}, []string{"shop/db lost"}},
		{"the start of the old pod is corrected", steps{remove, check, restate, check, exempt}, []string{"shop/db lost"}},
		{"the old workload is renamed", steps{remove, check, rename, check, exempt}, []string{"shop/db lost"}},
		{"the new pod is reported late", steps{remove, check, reportLate, check, exempt}, nil},
		{"an old pod is reported late", steps{remove, check, reportLate, check, endLate, settle, exempt, startNew}, nil},
		{"it keeps running", steps{remove, check, wait(5 * time.Second), reportLate, wait(25 * time.Second), exempt}, []string{"shop/db lost"}},
		{"it is reported while the daemon lags", steps{remove, check, reportLate, lag, exempt}, []string{"shop/db lost"}},
		{"pods replace each other for minutes", slices.Concat(
			steps{remove}, slices.Repeat(steps{check, reportLate}, 24), steps{check, exempt},
		), []string{"shop/db lost"}},
		{"the old pod has run without it", steps{remove, settle, endOld, startNew, exempt}, []string{"shop/db lost"}},
		{"the new pod precedes the deletion of the rule", steps{endOld, startNew, check, remove, check, exempt}, nil},
		{"the old pod is reported until after the rule", steps{startNew, remove, exempt, check, endOld}, nil},
		{"the rule is renamed", steps{remove, check, exemptAsOther}, nil},
		{"it is renamed twice", steps{
			remove, exemptAsOther, check, func(r *rig) { r.object("shop/renamed", "") }, func(r *rig) { r.object("shop/third", dbExemption) },
		}, nil},
		{"another rule comes much later", steps{remove, settle, exemptAsOther}, []string{"shop/db lost"}},
		{"another rule comes while the daemon lags", steps{remove, lag, exemptAsOther}, []string{"shop/db lost"}},
		{"another rule follows an edit", steps{
			func(r *rig) { r.object("shop/db", "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]") }, check, exemptAsOther,
		}, []string{"shop/db lost"}},
		{"the rule comes while the daemon lags", steps{endOld, remove, check, startNew, check, lag, exempt}, []string{"shop/db lost"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.object("shop/closed", closeIn)
			r.label("shop", enforce)
			exempt(r)
			r.run("shop/db")
			r.expect()

			for _, step := range tt.steps {
				step(r)
			}
			r.expect(tt.want...)
		})
	}
}

func TestStoppedJobGainsItsOwnModeAfterATrial(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.object("shop/closed", closeIn)
	r.labelByCommand(map[string]string{"db": "alert"})
	r.runBriefly()
	r.labelByCommand(map[string]string{"db": "enforce"})
	r.expect()

	r.object("shop/closed", "")
	r.expect()
	r.runBriefly()
	r.expect("shop/db lost the isolation of ingress;")
}

func TestStoppedJobGetsItsFirstExemption(t *testing.T) {
	for name, exempt := range map[string]func(*rig){
		"a wide rule": func(r *rig) { r.object("shop/open", closeIn+", ingress: [{}]") },
		"a mode":      func(r *rig) { r.label("shop", map[string]string{"": "enforce", "db": "learn"}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.runBriefly()
			r.object("shop/closed", closeIn)
			r.label("shop", enforce)
			exempt(r)
			r.expect()
			r.runBriefly()
			r.expect()
		})
	}
}

func TestTrialOfAStoppedJobKeepsItsAlert(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.runBriefly()
	r.object("shop/closed", closeIn)
	r.label("shop", enforce)
	r.expect()
	r.object("shop/closed", "")
	r.expect()
	r.runBriefly()
	r.expect("bulkhead protect shop/db;")

	r.labelByCommand(map[string]string{"": "enforce", "db": "alert"})
	r.command("shop/db", closeIn)
	r.expect("shop/db lost")
	r.labelByCommand(map[string]string{"": "enforce", "db": "enforce"})
	r.expect()
}

func TestExemptionSelectsTheNextVersion(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.object("shop/closed", closeIn)
	r.label("shop", enforce)
	for _, version := range []string{"v1", "v2"} {
		r.object("shop/db", "podSelector: {matchLabels: {version: "+version+"}}, policyTypes: [Ingress], ingress: [{}]")
		r.expect()
		r.withoutAddress(func(x *identity.Workload) {
			x.ID, x.Local, x.Source, x.Labels["version"] = "shop/db", true, identity.SourceCNI, version
		})
		r.expect()
		r.end("shop/db")
	}
}

func TestServicesShareAnExemption(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.object("shop/closed", closeIn)
	r.label("shop", enforce)
	for _, version := range []string{"v1", "v2"} {
		r.object("shop/open", "podSelector: {matchLabels: {version: "+version+"}}, policyTypes: [Ingress], ingress: [{}]")
		r.expect()
		for _, name := range []string{"db", "web"} {
			r.withoutAddress(func(x *identity.Workload) {
				x.ID, x.Name, x.Service.Name, x.Local, x.Source = "shop/"+name, name, name, true, identity.SourceCNI
				x.Labels = identity.Labels{"app": name, "version": version}
			})
		}
		r.expect()
		r.end("shop/db shop/web")
	}
}

func TestExemptionHidesNoOtherLoss(t *testing.T) {
	for name, happen := range map[string]func(*rig){
		"the job has used the rest": func(r *rig) {
			r.runBriefly()
			r.expect("lost the isolation of egress")
			r.object("shop/out", closeOut)
			r.expect()
			r.object("shop/open", closeIn+", ingress: [{}]")
		},
		"its mode is lower for a while": func(r *rig) {
			r.label("shop", map[string]string{"": "enforce", "db": "alert"})
			r.expect()
			r.label("shop", enforce)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.runBriefly()
			r.objects(map[string]string{"shop/closed": closeIn, "shop/out": closeOut})
			r.label("shop", enforce)
			r.expect()
			r.object("shop/out", "")
			r.expect()

			happen(r)
			r.expect()
			r.runBriefly()
			r.expect("shop/db lost")
		})
	}
}

func TestSharedWideRuleIsNoExemption(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/web")
	r.runBriefly()
	r.object("shop/closed", closeIn)
	r.label("shop", enforce)
	r.expect()

	r.object("shop/open", closeIn+", ingress: [{}]")
	r.expect("shop/web lost", "bulkhead undo")
	r.run("shop/db")
	r.expect("shop/db, shop/web lost", "bulkhead protect shop/db shop/web;")
}

func TestExemptServiceReturnsWithoutItsPolicy(t *testing.T) {
	exempt := map[string]string{"": "enforce", "db": "learn"}
	r := newRig(t, inKubernetes)
	r.object("shop/db", closeOut)
	r.label("shop", exempt)
	r.runBriefly()
	r.label("shop", enforce)
	r.object("shop/db", "")
	r.expect()

	r.label("shop", exempt)
	r.run("shop/db")
	r.expect()
}

func TestGainDuringALossIsUsed(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.object("shop/out", closeOut)
	r.label("shop", enforce)
	r.run("shop/db")
	r.expect()
	r.object("shop/out", "")
	r.expect("lost the isolation of egress")
	r.object("shop/closed", closeIn)
	r.expect("lost the isolation of egress")

	r.object("shop/out", closeOut)
	r.pass(5 * time.Second)
	r.end("shop/db")
	r.object("shop/open", closeIn+", ingress: [{}]")
	r.expect()
	r.runBriefly()
	r.expect("shop/db lost the isolation of ingress")
}

func TestEndOfAnExemptionIsUntried(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.objects(map[string]string{"shop/closed": closeIn, "shop/out": closeOut, "shop/open": closeIn + ", ingress: [{}]"})
	r.label("shop", enforce)
	r.runBriefly()
	r.object("shop/open", "")
	r.expect()

	r.label("shop", nil)
	r.expect()
	r.runBriefly()
	r.expect(tryFirst)
}

func TestServiceWithACanaryReturnsWithItsExemption(t *testing.T) {
	const wide = closeIn + ", ingress: [{}]"
	r := newRig(t, inKubernetes)
	r.objects(map[string]string{"shop/closed": closeIn, "shop/canary": "podSelector: {matchLabels: {track: canary}}, policyTypes: [Egress]"})
	r.label("shop", enforce)
	for range 2 {
		r.object("shop/open", wide)
		r.run("shop/db")
		canary := *r.db()
		canary.ID, canary.Name, canary.Addrs, canary.Labels = "shop/canary", "db-canary-1", nil, identity.Labels{"app": "db", "track": "canary"}
		r.Index.Upsert(canary)
		r.expect()

		r.object("shop/open", "")
		r.pass(5 * time.Second)
		r.end("shop/db shop/canary")
		r.expect()
	}
}

func TestModeOfAServiceLeavesTheLabel(t *testing.T) {
	r := newStoppedJob(t)
	r.label("shop", map[string]string{"": "alert"})
	r.expect("bulkhead mode shop/web enforce;", "does not restore the label of its Namespace")
}

func TestJobLosesWhatItHasGainedWhileStopped(t *testing.T) {
	for _, tt := range []struct {
		name   string
		happen func(*rig)
		want   []string
	}{
		{"nothing changes", func(*rig) {}, nil},
		{"a tool deletes its policy", func(r *rig) { r.object("shop/closed", "") }, []string{"came from Policy shop/closed;", "bulkhead protect shop/db;"}},
		{"a tool lowers the mode", func(r *rig) { r.label("shop", map[string]string{"": "alert"}) }, []string{tryFirst}},
		{"a tool deletes a later policy", func(r *rig) {
			r.object("shop/out", closeOut)
			r.expect()
			r.object("shop/out", "")
		}, []string{"lost the isolation of egress;"}},
		{"a command deletes its policy", func(r *rig) { r.command("shop/closed", "") }, nil},
		{"commands replace its policy, and delete the new one", func(r *rig) {
			r.command("shop/closed", "")
			r.command("shop/own", closeIn)
			r.command("shop/own", "")
		}, nil},
		{"a command lowers the mode", func(r *rig) { r.labelByCommand(map[string]string{"": "alert"}) }, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.runBriefly()
			r.object("shop/closed", closeIn)
			r.expect()
			r.labelByCommand(enforce)
			r.expect()

			tt.happen(r)
			r.expect()
			r.runBriefly()
			r.expect(tt.want...)
		})
	}
}

// The default deny still isolates the job, so the command takes nothing.
func TestDeletedPolicyDoesNotDeclareALostMode(t *testing.T) {
	removeMode, deletePolicy := func(r *rig) { r.label("shop", nil) }, func(r *rig) { r.command("shop/db", "") }
	for name, steps := range map[string][]func(*rig){"before the loss": {deletePolicy, removeMode}, "after it": {removeMode, deletePolicy}} {
		t.Run(name, func(t *testing.T) {
			r := newStoppedJob(t)
			r.run("shop/db")
			r.object("shop/db", isolating("app: db", 80))
			r.expect()
			r.end("shop/db shop/web")
			for _, step := range steps {
				step(r)
				r.expect()
			}
			r.runBriefly()
			r.expect("shop/db lost mode enforce")
		})
	}
}
