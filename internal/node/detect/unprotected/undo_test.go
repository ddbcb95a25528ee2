package unprotected_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// command is like object, for a command of the plugin. It then lets five seconds pass.
func (r *rig) command(name, spec string) {
	r.object(name, spec)
	r.recordCommand()
}

// recordCommand makes the last edit of a policy that of a command, and lets five seconds pass.
func (r *rig) recordCommand() {
	seen := r.changes[0].Policies[len(r.changes[0].Policies)-1]
	written := api.PolicyText{PolicyName: seen.PolicyName, Before: seen.Before}
	if !seen.Removed {
		written.After = r.Desired.Snapshot().Policies.Set.Find(policy.Key(seen.PolicyName)).Text
	}
	r.journal = slices.Insert(r.journal, 0, policyhistory.Entry{Time: r.now.Add(r.userSkew), Policies: []api.PolicyText{written}})
	r.pass(5 * time.Second)
}

// restartHistory begins the object history again, as a restart of the daemon does.
func (r *rig) restartHistory() {
	r.earlier, r.changes, r.since = r.changes, nil, uint64(r.now.Unix())-1
}

// pending adds a pod that has not started.
func (r *rig) pending(namespace, app string) {
	r.Index.Upsert(identity.Workload{
		ID: namespace + "/" + app, Namespace: namespace, Name: app + "-1", Source: identity.SourceKube,
		Labels: identity.Labels{"app": app}, Service: identity.Service{Namespace: namespace, Name: app},
	})
}

func TestUndoRestoresTheLossAndNothingElse(t *testing.T) {
	const (
		closed   = "podSelector: {}, policyTypes: [Ingress]"
		webToDB  = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]"
		openPort = "podSelector: {}, policyTypes: [Ingress], ingress: [{ports: [{port: 80}]}]"
		openDB   = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [{}]"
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
			r.command("shop/db", "")
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 3;"},
		{"a command has deleted a permission, and its undo has restored it", func(r *rig) {
			r.command("shop/db", "")
			r.command("shop/db", webToDB)
			r.label("shop", nil)
		}, "restore it: bulkhead undo 4;"},
		{"another tool repeats a deletion that a command has made and undone", func(r *rig) {
			r.command("shop/db", "")
			r.command("shop/db", webToDB)
			r.object("shop/db", "")
			r.pass(5 * time.Second)
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 4 && bulkhead undo 5;"},
		{"the command was before a restart of the daemon", func(r *rig) {
			r.command("shop/db", "")
			r.command("shop/db", webToDB)
			r.restartHistory()
			r.object("shop/db", "")
			r.pass(5 * time.Second)
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 1 && bulkhead undo 2;"},
		{"the command was after a restart, but the user's clock is behind", func(r *rig) {
			r.restartHistory()
			r.pass(5 * time.Second)
			r.command("shop/db", "")
			r.journal[0].Time = r.journal[0].Time.Add(-8 * time.Second)
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 2;"},
		{"a command has written to the same change", func(r *rig) {
			r.object("shop/closed", "")
			r.command("shop/backup", ofJob+", priority: 5")
		}, "restore it: bulkhead undo 2;"},
		{"a command has replaced a deleted permission", func(r *rig) {
			r.object("shop/db", "")
			r.pass(5 * time.Second)
			r.command("shop/db", webToDB+", priority: 5")
			r.label("shop", nil)
		}, "restore it: bulkhead undo 4;"},
		{"a command has replaced one of the deleted policies", func(r *rig) {
			r.object("shop/db", "")
			r.object("shop/closed", "")
			r.pass(5 * time.Second)
			r.command("shop/db", webToDB+", priority: 5")
		}, "or write new ones: bulkhead protect shop/web;"},
		{"a command has restored one of the deleted policies", func(r *rig) {
			r.object("shop/db", "")
			r.object("shop/closed", "")
			r.pass(5 * time.Second)
			r.command("shop/db", webToDB)
		}, "restore it: bulkhead undo 2;"},
		{"the deleted policy is created again for another service", func(r *rig) {
			r.object("shop/closed", "")
			r.pass(5 * time.Second)
			r.object("shop/closed", ofJob)
		}, "write policies for them: bulkhead protect shop/web;"},
		{"a deleted permission is created again and allows everything", func(r *rig) {
			r.object("shop/db", "")
			r.pass(5 * time.Second)
			r.object("shop/db", openDB)
		}, "bulkhead protect shop/db;"},
		{"the removed label gets a third value", func(r *rig) {
			r.label("shop", nil)
			r.pass(5 * time.Second)
			r.label("shop", map[string]string{"": "alert"})
		}, "restore it: bulkhead mode shop/db enforce && bulkhead mode shop/web enforce;"},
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
		{"the policy of a pod that has not started is deleted too", func(r *rig) {
			r.pending("shop", "backup")
			r.object("shop/backup", "")
			r.object("shop/db", "")
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 2;"},
		{"the policy of a pending pod is deleted before the isolation", func(r *rig) {
			r.pending("shop", "backup")
			r.object("shop/backup", "")
			r.pass(5 * time.Second)
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 2 && bulkhead undo 3;"},
		{"the policy of a pending pod that stays protected was deleted before", func(r *rig) {
			r.pending("shop", "backup")
			r.object("shop/backup", "")
			r.pass(5 * time.Second)
			r.object("shop/db", openDB)
		}, "restore it: bulkhead undo 3;"},
		{"the policy of a service that is not enforced is deleted too", func(r *rig) {
			r.run("shop/db shop/web ops/api try/api")
			r.object("try/closed", closed)
			r.pass(time.Minute)
			r.object("try/closed", "")
			r.object("shop/closed", "")
		}, "restore it: bulkhead undo 3 -n shop;"},
		{"the change also deletes the policy of a pending pod in another namespace", func(r *rig) {
			r.object("ops/backup", ofJob)
			r.pending("ops", "backup")
			r.pass(time.Minute)
			r.object("ops/backup", "")
			r.label("shop", nil)
		}, "restore it: bulkhead undo 3 -n shop;"},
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

// A command has removed some protection, and the next one has restored it. Another tool then removes it again.
func TestRevertedCommandIsNoCause(t *testing.T) {
	const closed = "podSelector: {}, policyTypes: [Ingress]"
	record := func(r *rig, skew time.Duration, before, after string) {
		edit := api.ModeEdit{ModeLabel: api.ModeLabel{Namespace: "shop", Mode: after}, Before: before}
		r.journal = slices.Insert(r.journal, 0, policyhistory.Entry{Time: r.now.Add(skew), Modes: []api.ModeEdit{edit}})
		r.now = r.now.Add(time.Second)
	}
	toggleMode := func(r *rig, skew time.Duration) {
		r.label("shop", nil)
		record(r, skew, "enforce", "")
		r.label("shop", enforce)
		record(r, skew, "", "enforce")
	}
	missMode := func(r *rig) {
		record(r, 0, "enforce", "")
		record(r, 0, "", "enforce")
	}
	for _, tt := range []struct {
		name   string
		happen func(*rig)
		want   string
	}{
		{"the daemon has missed both commands", missMode, "bulkhead undo 2;"},
		{"that was long ago", func(r *rig) { missMode(r); r.pass(time.Hour) }, "bulkhead undo 2;"},
		{"the commands have edited a policy", func(r *rig) {
			text := r.Desired.Snapshot().Policies.Set.Policies()[0].Text
			name := api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: "closed"}
			r.journal = []policyhistory.Entry{
				{Time: r.now.Add(time.Second), Policies: []api.PolicyText{{PolicyName: name, After: text}}},
				{Time: r.now, Policies: []api.PolicyText{{PolicyName: name, Before: text}}},
			}
			r.pass(5 * time.Second)
		}, "bulkhead undo 2;"},
		{"the user's clock is ahead", func(r *rig) { toggleMode(r, 3*time.Second) }, "bulkhead undo 4;"},
		{"the removal by the command has the author of an earlier write", func(r *rig) {
			toggleMode(r, 0)
			r.changes[1].Who = "kubectl"
		}, "bulkhead undo 4;"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db")
			r.object("shop/closed", closed)
			r.label("shop", enforce)
			r.expect()

			tt.happen(r)
			r.object("shop/closed", "")
			r.label("shop", nil)
			r.expect("shop/db lost mode enforce (now learn) and the isolation of ingress", "restore it: "+tt.want)
		})
	}
}

// An alert is first sent with all services and the whole advice, because a user may follow it at once.
func TestAlertWaitsForTheLastEdit(t *testing.T) {
	policyOf := func(app, direction string) string {
		return "podSelector: {matchLabels: {app: " + app + "}}, policyTypes: [" + direction + "]"
	}
	loseBoth := func(r *rig) {
		r.object("shop/web", "")
		r.object("shop/db", "")
	}
	for _, tt := range []struct {
		name   string
		happen func(*rig)
		want   string
	}{
		{"a check runs between two deletions", func(r *rig) {
			r.object("shop/db", "")
			r.pass(5 * time.Second)
			r.object("shop/web", "")
		}, "bulkhead undo 3 && bulkhead undo 2;"},
		{"a command precedes the loss", func(r *rig) {
			r.command("shop/web-egress", "")
			r.pass(5 * time.Second)
			loseBoth(r)
		}, "bulkhead undo 3;"},
		{"a command precedes it by the time that separates alerts", func(r *rig) {
			r.command("shop/web-egress", "")
			r.pass(10 * time.Second)
			loseBoth(r)
		}, "bulkhead undo 3;"},
		{"a command follows the loss", func(r *rig) {
			loseBoth(r)
			r.pass(10 * time.Second)
			r.command("shop/web-egress", "")
		}, "bulkhead undo 2;"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.run("shop/db shop/web")
			r.object("shop/db", policyOf("db", "Ingress"))
			r.object("shop/web", policyOf("web", "Ingress"))
			r.object("shop/web-egress", policyOf("web", "Egress"))
			r.label("shop", enforce)
			r.expect()

			tt.happen(r)
			for end := r.now.Add(time.Minute); len(r.alerts) == 0 && r.now.Before(end); {
				r.pass(5 * time.Second)
			}
			first := slices.Clone(r.alerts)
			last := r.expect("shop/db, shop/web lost the isolation of ingress", "restore it: "+tt.want)
			if len(first) != 1 || first[0].Reason != last.Reason || first[0].Advice != last.Advice {
				t.Errorf("got %+v first, want %q with %q", first, last.Reason, last.Advice)
			}
		})
	}
}

func TestAdviceExplainsUndoBesideProtect(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/db shop/web")
	r.object("shop/db", "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]")
	r.object("shop/web", "podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress]")
	r.label("shop", enforce)
	r.expect()

	r.end("shop/db")
	r.object("shop/db", "")
	r.stop()
	r.start()
	r.run("shop/db")
	r.object("shop/web", "")
	r.expect("undo restores only some of these services; for the others, restore the missing policies", "bulkhead undo 3 && bulkhead protect shop/db;")
}

// A check takes time, and the end of the wait may fall between two of its services.
func TestWaitEndsDuringACheck(t *testing.T) {
	r := newCluster(t)
	for early := range 40 {
		r.label("shop", nil)
		r.now = r.now.Add(15*time.Second - time.Duration(early)*time.Millisecond)
		r.drift = time.Millisecond
		r.watcher.Check(t.Context())
		r.drift = 0
		for _, a := range r.alerts {
			if !strings.HasPrefix(a.Reason, "shop/db, shop/web lost") {
				t.Fatalf("a check that begins %d ms early reports %q, want both services or none", early, a.Reason)
			}
		}
		r.label("shop", enforce)
		r.expect()
	}
}

// The order in which a check examines the services must not decide which of them the alert names.
func TestServiceStartsWhenTheWaitEnds(t *testing.T) {
	r := newCluster(t)
	r.run("shop/api shop/cart shop/mail")
	r.expect()
	for range 10 {
		r.end("shop/web")
		r.label("shop", nil)
		r.pass(15 * time.Second)
		r.run("shop/web")
		r.pass(5 * time.Second)
		if i := slices.IndexFunc(r.alerts, func(a alert.Alert) bool { return a.Details.Acked.IsZero() }); i >= 0 {
			t.Fatalf("got %q, want a wait for shop/web", r.alerts[i].Reason)
		}
		r.expect("shop/api, shop/cart, shop/db, shop/mail, shop/web lost")
		r.label("shop", enforce)
		r.expect()
	}
}

// The pods of a namespace that was created again start one after the other.
func TestAlertWaitsForServicesThatStartLater(t *testing.T) {
	r := newCluster(t)
	r.end("shop/db shop/web")
	r.label("shop", nil)
	r.expect()

	r.run("shop/db")
	r.pass(5 * time.Second)
	r.run("shop/web")
	for end := r.now.Add(time.Minute); len(r.alerts) == 0 && r.now.Before(end); {
		r.pass(5 * time.Second)
	}
	if len(r.alerts) != 1 || !strings.HasPrefix(r.alerts[0].Reason, "shop/db, shop/web lost") {
		t.Errorf("got %+v first, want both services", r.alerts)
	}
}

func TestShortJobDoesNotHideALongerOne(t *testing.T) {
	r := newCluster(t)
	r.end("shop/db shop/web")
	r.label("shop", nil)
	r.expect()
	for range 2 { // the first run of the shorter one still prolongs the wait
		r.run("shop/db")
		r.pass(10 * time.Second)
		r.run("shop/web")
		r.pass(10 * time.Second)
		r.end("shop/web")
		r.pass(5 * time.Second)
		r.end("shop/db")
		r.pass(time.Minute)
	}
	r.expect("shop/db, shop/web lost")
}

func TestFurtherEditsDelayAnAlertByLessThanAMinute(t *testing.T) {
	r := newCluster(t)
	r.label("shop", nil)
	for range 4 {
		r.label("ops", nil)
		r.pass(5 * time.Second)
		r.label("ops", enforce)
		r.pass(5 * time.Second)
	}
	if len(r.alerts) != 1 || !strings.HasPrefix(r.alerts[0].Reason, "shop/db, shop/web lost") {
		t.Errorf("got %+v after 40 seconds, want the loss in shop", r.alerts)
	}
}

func TestCommandsDeclareOnlyTheirOwnLoss(t *testing.T) {
	const both, ingress = "podSelector: {}, policyTypes: [Ingress, Egress]", "podSelector: {}, policyTypes: [Ingress]"
	setUp := func(t *testing.T) *rig {
		r := newRig(t, inKubernetes)
		r.run("shop/db")
		r.object("shop/closed", both)
		r.label("shop", enforce)
		r.expect()
		return r
	}
	t.Run("another tool edits between two commands", func(t *testing.T) {
		r := setUp(t)
		r.command("shop/closed", both+", priority: 5")
		r.pass(time.Hour)
		r.object("shop/closed", ingress)
		r.pass(5 * time.Second)
		r.command("shop/closed", ingress+", priority: 6")
		r.expect("shop/db lost the isolation of egress")
	})
	t.Run("the clock of an earlier user is ahead", func(t *testing.T) {
		r := setUp(t)
		r.command("shop/closed", both+", priority: 5")
		r.journal[0].Number, r.journal[0].Time = 1, r.now.Add(30*time.Second)
		r.command("shop/closed", ingress)
		r.journal[0].Number = 2
		r.expect()
	})
}

// Edits elsewhere prolong the wait after a command. It ends while the next command is not yet recorded.
func TestEachCommandHasTimeForItsEntry(t *testing.T) {
	for delay := range 9 {
		r := newRig(t, inKubernetes)
		r.run("shop/db ops/api")
		r.object("shop/in", "podSelector: {}, policyTypes: [Ingress]")
		r.object("shop/out", "podSelector: {}, policyTypes: [Egress]")
		r.object("ops/in", "podSelector: {}, policyTypes: [Ingress]")
		r.label("shop", enforce)
		r.label("ops", enforce)
		r.expect()

		r.command("shop/in", "")
		for range delay {
			r.label("ops", nil)
			r.label("ops", enforce)
			r.pass(5 * time.Second)
		}
		text := r.Desired.Snapshot().Policies.Set.Find(policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "out"}).Text
		r.object("shop/out", "")
		r.pass(10 * time.Second)
		edit := api.PolicyText{PolicyName: api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: "out"}, Before: text}
		r.journal = slices.Insert(r.journal, 0, policyhistory.Entry{Time: r.now, Policies: []api.PolicyText{edit}})
		if r.expect(); len(r.alerts) > 0 {
			t.Errorf("after %d edits: got %q, want no alert", delay, r.alerts[0].Reason)
		}
	}
}

func TestUndoOfWideRulesIncludesUnenforcedServices(t *testing.T) {
	const wide = ", ingress: [{from: [{namespaceSelector: {}}]}]"
	closed := func(app string) string {
		return "podSelector: {matchLabels: {app: " + app + "}}, policyTypes: [Ingress]"
	}
	for editOfWeb, want := range map[string]string{wide: "bulkhead undo", ", ingress: [{ports: [{port: 80}]}]": "bulkhead protect"} {
		r := newRig(t, inKubernetes)
		r.run("shop/db")
		r.run("shop/web")
		r.object("shop/db", closed("db"))
		r.object("shop/web", closed("web"))
		r.label("shop", map[string]string{"": "enforce", "web": "alert"})
		r.expect()

		r.object("shop/db", closed("db")+wide)
		r.object("shop/web", closed("web")+editOfWeb)
		r.expect("high: shop/db lost", want)
	}
}

func TestUndoSparesOtherWideRules(t *testing.T) {
	const wide = "podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress], ingress: [{from: [{namespaceSelector: {}}]}]"
	for want, happen := range map[string]func(*rig){
		"restore it: bulkhead undo 2 -n shop;": func(r *rig) { // of another team
			r.object("shop/closed", "")
			r.object("try/web", wide)
		},
		"restore it: bulkhead mode shop/db enforce;": func(r *rig) { // of a new service, which the undo would enforce without it
			r.label("shop", nil)
			r.object("shop/web", wide)
			r.run("shop/db shop/web try/web")
		},
	} {
		r := newRig(t, inKubernetes)
		r.run("shop/db try/web")
		r.object("shop/closed", "podSelector: {}, policyTypes: [Ingress]")
		r.object("try/web", "podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress]")
		r.label("shop", enforce)
		r.expect()

		happen(r)
		r.expect(want)
	}
}

// A wide rule is a loss for a job too, although the alert names it only when it runs. Any other permission must stay.
func TestUndoAndAJobWithoutAPod(t *testing.T) {
	const (
		wide   = ", ingress: [{from: [{namespaceSelector: {}}]}]"
		backup = "podSelector: {matchLabels: {app: backup}}, policyTypes: [Ingress]"
	)
	for edit, want := range map[string]string{wide: "it: bulkhead undo 2;", ", ingress: [{ports: [{port: 80}]}]": "bulkhead protect shop/web;"} {
		r := newRig(t, inKubernetes)
		r.run("shop/web shop/backup")
		r.object("shop/web", webIngress)
		r.object("shop/backup", backup)
		r.label("shop", enforce)
		r.expect()
		r.end("shop/backup")
		r.pass(time.Minute)

		r.object("shop/web", webIngress+wide)
		r.object("shop/backup", backup+edit)
		r.expect(want)
	}
}

// Only the first of two wide rules takes anything, but the loss ends only without both.
func TestUndoRemovesEveryWideRule(t *testing.T) {
	const (
		closed = "podSelector: {}, policyTypes: [Ingress]"
		wide   = ", ingress: [{from: [{namespaceSelector: {}}]}]"
	)
	for pause, want := range map[time.Duration]string{0: "it: bulkhead undo 2;", time.Minute: "it: bulkhead undo 3 && bulkhead undo 2;"} {
		r := newRig(t, inKubernetes)
		r.run("shop/web")
		r.object("shop/all", closed)
		r.object("shop/web", webIngress)
		r.label("shop", enforce)
		r.expect()

		r.object("shop/all", closed+wide)
		r.pass(pause)
		r.object("shop/web", webIngress+wide)
		r.expect(want)
	}
}

func TestUndoOfAWideRuleSparesEarlierEdits(t *testing.T) {
	const egress = webIngress + ", egress: [{ports: [{port: 443}]}]"
	r := newRig(t, inKubernetes)
	r.run("shop/web")
	r.object("shop/web", webIngress)
	r.label("shop", enforce)
	r.expect()

	r.object("shop/web", egress)
	r.pass(10 * time.Second)
	r.object("shop/web", egress+", ingress: [{from: [{namespaceSelector: {}}]}]")
	r.expect("restore it: bulkhead undo 3;")
}

// allowing returns the spec of a policy that only allows a port of the pods with some labels.
func allowing(labels string, port int) string {
	return fmt.Sprintf("podSelector: {matchLabels: {%s}}, isolate: false, ingress: [{ports: [{port: %d}]}]", labels, port)
}

// isolating is like allowing, for a policy that isolates the pods too.
func isolating(labels string, port int) string {
	return strings.Replace(allowing(labels, port), "isolate: false", "policyTypes: [Ingress]", 1)
}
