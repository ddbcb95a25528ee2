package unprotected_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

const (
	closedShop = "podSelector: {}, policyTypes: [Ingress]"
	webOnPort  = "podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress], ingress: [{ports: [{port: %d}]}]"
)

// newClosedShop has a default deny, and a policy that allows a port of shop/web.
func newClosedShop(t *testing.T) *rig {
	r := newRig(t, inKubernetes)
	r.run("shop/db shop/web")
	r.object("shop/closed", closedShop)
	r.object("shop/web", fmt.Sprintf(webOnPort, 80))
	r.object("shop/lookups", "podSelector: {matchLabels: {app: web}}, isolate: false, lookups: {names: [pay.example]}")
	r.label("shop", enforce)
	r.expect()
	return r
}

// adviceFor returns each advice that an open alert about a service has during a minute.
func (r *rig) adviceFor(service string) (texts []string) {
	for range 12 {
		r.pass(5 * time.Second)
		for _, a := range r.alerts {
			if a.Details.Acked.IsZero() && strings.Contains(a.Reason, service) {
				texts = append(texts, a.Advice)
			}
		}
	}
	if len(texts) == 0 {
		r.t.Fatalf("no alert names %s", service)
	}
	return slices.Compact(texts)
}

// The undo of the default deny alone would cut off shop/web.
func TestUndoRestoresThePermissionsOfUnnamedServices(t *testing.T) {
	nothing := func(*rig) {}
	stop := func(r *rig) { r.end("shop/web") }
	for _, tt := range []struct {
		name          string
		before, after func(*rig)
	}{
		{"it runs", nothing, nothing},
		{"it is stopped", stop, nothing},
		{"it has another alert", func(r *rig) { r.object("shop/lookups", "") }, nothing},
		{"it restarts during the wait", nothing, func(r *rig) {
			r.pass(5 * time.Second)
			r.end("shop/web")
			r.pass(5 * time.Second)
			r.run("shop/web")
		}},
		{"it is stopped, and an earlier loss has ended meanwhile", func(r *rig) {
			stop(r)
			r.label("shop", nil)
			r.pass(time.Minute)
			r.label("shop", enforce)
			r.pass(time.Minute)
			r.object("shop/web", fmt.Sprintf(webOnPort, 81))
		}, nothing},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newClosedShop(t)
			tt.before(r)
			r.pass(5 * time.Minute)
			r.object("shop/web", "")
			first := r.changes[0].Number
			r.now = r.now.Add(time.Second)
			r.object("shop/closed", "")
			tt.after(r)

			want := fmt.Sprintf("bulkhead undo %d && bulkhead undo %d;", first, first+1)
			for _, text := range r.adviceFor("shop/db") {
				if !strings.Contains(text, want) {
					t.Errorf("got %q, want %q in it", text, want)
				}
			}
		})
	}
}

func TestUndoRestoresPermissionsThatWereDeletedLater(t *testing.T) {
	for _, stopped := range []string{"", "shop/web"} {
		for _, delay := range []time.Duration{time.Second, 5 * time.Minute} {
			r := newClosedShop(t)
			r.end(stopped)
			r.object("shop/closed", "")
			r.pass(delay)
			r.object("shop/web", "")
			r.pass(time.Minute)
			if got := r.adviceFor("shop/db"); len(got) != 1 || !strings.Contains(got[0], "bulkhead undo 3 && bulkhead undo 2;") {
				t.Errorf("with %q stopped and a delay of %v: got %q, want both undos", stopped, delay, got)
			}
		}
	}
}

func TestEarlierEditsOfAStoppedServiceDoNotWithholdTheUndo(t *testing.T) {
	for name, edit := range map[string]func(*rig){
		"its policy is deleted": func(r *rig) { r.object("shop/web", "") },
		"its port changes":      func(r *rig) { r.object("shop/web", fmt.Sprintf(webOnPort, 81)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newClosedShop(t)
			r.end("shop/web")
			r.command("shop/lookups", "")
			edit(r)
			r.pass(5 * time.Minute)
			r.object("shop/closed", "")
			r.expect("shop/db lost", "restore it: bulkhead undo 4;")
		})
	}
}

func TestUndoIncludesAServiceThatIsNotDue(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/db shop/web")
	r.object("shop/db", "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]")
	r.object("shop/web", fmt.Sprintf(webOnPort, 80))
	r.label("shop", enforce)
	r.expect()

	r.objects(map[string]string{"shop/db": "", "shop/web": ""})
	r.pass(5 * time.Second)
	r.end("shop/web")
	r.pass(5 * time.Second)
	r.run("shop/web")
	if got := r.adviceFor("shop/db"); len(got) != 1 || !strings.Contains(got[0], "bulkhead undo 2;") {
		t.Errorf("got %q, want only the undo", got)
	}
}

func TestUndoOfAModeAndAStoppedService(t *testing.T) {
	narrowed := fmt.Sprintf(webOnPort, 81)
	for _, tt := range []struct {
		name   string
		happen func(*rig)
		want   string
	}{
		{"another tool narrows its policy", func(r *rig) { r.object("shop/web", narrowed) }, "bulkhead mode shop/db enforce;"},
		{"a command narrows its policy", func(r *rig) { r.command("shop/web", narrowed) }, "bulkhead mode shop/db enforce;"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newClosedShop(t)
			r.end("shop/web")
			r.label("shop", nil)
			r.pass(5 * time.Second)
			tt.happen(r)
			r.expect("shop/db lost mode enforce", tt.want)
		})
	}
}

func TestUndoSparesAServiceThatWasDeletedBefore(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.run("shop/db shop/web")
	r.object("shop/db", "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]")
	r.object("shop/web", fmt.Sprintf(webOnPort, 80))
	r.label("shop", enforce)
	r.expect()

	r.end("shop/web")
	r.object("shop/web", "")
	r.pass(5 * time.Second)
	r.object("shop/db", "")
	r.expect("shop/db lost", "restore it: bulkhead undo 3;")
}

// Two controllers fight over a label.
func TestShortRecoveriesKeepTheAlert(t *testing.T) {
	r := newClosedShop(t)
	r.label("shop", nil)
	r.expect("shop/db, shop/web lost")
	for range 10 {
		r.label("shop", enforce)
		r.now = r.now.Add(time.Second)
		r.label("shop", nil)
		if r.pass(10 * time.Second); len(r.alerts) != 1 || !r.alerts[0].Details.Acked.IsZero() {
			t.Fatalf("got %+v, want one alert that stays open", r.alerts)
		}
	}
}

// A check may see an edit in the desired state before the Watcher is notified of it.
func TestCommandDoesNotShortenTheWaitForAnUnqueuedEdit(t *testing.T) {
	r := newClosedShop(t)
	r.command("shop/lookups", "")
	r.pass(10 * time.Second)
	_, err := r.Desired.Mirror(func(p *desired.Plan) {
		r.planObject(p, "shop/closed", "")
		r.planObject(p, "shop/web", "")
	})
	r.check(err)
	if r.pass(5 * time.Second); len(r.alerts) > 0 {
		t.Errorf("got %q without a wait", r.alerts[0].Reason)
	}
	r.expect("shop/db, shop/web lost")
}
