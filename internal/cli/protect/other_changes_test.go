package protect_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/features/shadow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/webhook"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The rows of the table of consequences that no command of a user takes. A path that can only warn counts as held back if it does.

const seenName = "_ldap._tcp.corp.example"

// withResponse configures a response, which only [scene.respond] triggers.
func withResponse(c *config.Config) {
	c.Responses = []config.Response{{Kinds: []string{"dns-tunnel"}, Severity: alert.High, Do: config.DoEnforce, For: time.Hour}}
}

func (s *scene) lookUp(service, name string) {
	seen := map[string]*lookups.Record{service: {Active: s.now(), Found: map[string]time.Time{name: s.now()}}}
	s.check(errors.Join(store.PutLookups(s.Store, seen), s.Dataplane.Restore()))
}

// respond raises an alert to which the daemon responds with the mode enforce for shop/db.
func (s *scene) respond() (taken bool, out string) {
	s.Alerts.List.Add(alert.Alert{Kind: alert.DNSTunnel, Severity: alert.High, Client: alert.Party{Service: "shop/db"}, First: s.now(), Last: s.now()}, 0)
	alerting.ModeResponder(s.Alerting)(s.t.Context(), s.Alerts.List.List()...)
	for _, a := range s.Alerts.List.List() {
		out += fmt.Sprint(a.Details.Responses)
	}
	return s.modes()["shop/db"] == policy.Enforce, out
}

func (s *scene) endResponse() (taken bool, out string) {
	before := s.modes()["shop/db"]
	s.clock.Add(2 * 60 * 60)
	alerting.ModeResponder(s.Alerting)(s.t.Context())
	return before == policy.Enforce && s.modes()["shop/db"] == policy.AlertMode, fmt.Sprint("from ", before, " to ", s.modes())
}

// promoteAutomatically arms nextPolicy as a shadow, and gives it all the evidence that it needs.
func (s *scene) promoteAutomatically() (taken bool, out string) {
	ctx := s.t.Context()
	s.clock.Add(1)
	s.command("policy apply --shadow -f next.yaml")
	armed, err := s.execute("", strings.Fields("policy promote shop/rules --after 1"))
	s.check(err)

	// The shadow sees shop/db start, and run. A simulated workload answers no survey, so it does not stay.
	db := *s.Index.View().Workload("shop/db")
	started := s.Dataplane.AddSimulated(store.Workload{ID: db.ID, Namespace: db.Namespace, Name: db.Name, StartSeen: true, Since: s.now()}, nil, s.now())
	db.Since = s.now()
	s.Index.Upsert(db)
	s.clock.Add(2 * 60 * 60)
	s.dial(apiCall)
	s.Dataplane.RemoveSimulated(started)
	s.Index.Upsert(db)
	shadow.PromoteArmed(s.Shadows, ctx)

	ref := store.PolicyRef{Key: policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "rules"}, Shadow: true}
	counts, err := s.Shadows.Collect(ctx, api.AllNodes)
	s.check(err)
	waiting := counts.Shadow(ref)
	if warned := strings.Contains(armed, "it waits as long as"); warned != (waiting != nil) {
		s.t.Errorf("the shadow is %+v after the output:\n%s", waiting, armed)
	}
	if waiting == nil {
		return true, ""
	}
	return false, strings.Join(waiting.Missing, "\n")
}

func nextRequest() api.ApplyRequest {
	return api.ApplyRequest{Files: []api.File{{Name: "next.yaml", Data: nextPolicy}}}
}

func (s *scene) askWebhook() (taken bool, out string) {
	p, err := s.Desired.DryRun(nextRequest(), "shop")
	s.check(err)
	warnings := slices.DeleteFunc(webhook.Effects(s.Webhook, s.t.Context(), "shop", &p.Plan), func(w string) bool {
		return strings.Contains(w, "published") // a hint, not a consequence
	})
	return len(warnings) == 0, strings.Join(warnings, "\n")
}

// askMap reads a preview as the map does.
func (s *scene) askMap() (taken bool, out string) {
	p, err := s.client.Preview(s.t.Context(), nextRequest())
	s.check(err)
	for _, c := range p.Consequences {
		if c.Unintended {
			out += c.Text + "\n"
		}
	}
	return out == "", out
}

func (s *scene) putMode() (taken bool, out string) {
	m, err := s.client.SetMode(s.t.Context(), api.ServiceMode{Service: "shop/db", Mode: "alert"})
	s.check(err)
	return len(m.Warnings) == 0 || !strings.Contains(m.Warnings[0], "also"), fmt.Sprint(m.Warnings)
}

func TestResponseIsNoProtection(t *testing.T) {
	s := rows["response"].newScene(t, unusedCall)
	if taken, out := s.respond(); !taken {
		t.Fatal(out)
	}
	s.protect("", "--yes shop/db", "a response to an alert enforces it only until", "alerts ack", "!Done.", "!"+finished)
	if out, err := s.execute("", []string{"mode"}); err != nil || !strings.Contains(out, "response to alert") || strings.Contains(out, "member") {
		t.Errorf("got %v and:\n%s\nwant the response as the source of the mode", err, out)
	}
}

func TestResponseWaitsForSeenLookup(t *testing.T) {
	s := row{mode: "alert", spec: exactDB + ", lookups: {}"}.newScene(t, seenLookup)
	if taken, out := s.respond(); taken || !strings.Contains(out, seenName) {
		t.Errorf("got taken %t and %s, want the response to name the lookup", taken, out)
	}
}
