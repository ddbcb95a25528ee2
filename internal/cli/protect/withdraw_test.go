package protect_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	allowPlanned  = "allow shop/api shop/db 7000"
	refusePlanned = "review refuse shop/api shop/db TCP/7000"
	defaultDeny   = "podSelector: {}, policyTypes: [Ingress, Egress]"
)

// refuseByAPI records only the decision, as a client of the API does.
func (s *scene) refuseByAPI(c call) {
	_, err := s.client.Decide(s.t.Context(), api.ReviewRequest{Decision: "refuse", Client: c.client, Server: c.server, Protocol: "TCP", Port: c.port})
	s.check(err)
}

func TestRefusalWithdrawsDormantRules(t *testing.T) {
	for name, earlier := range map[string]string{
		"open ends":    "podSelector: {matchLabels: {app: none}}",
		"one open end": "podSelector: {}, policyTypes: [Ingress]",
		"wider rule":   "podSelector: {}, policyTypes: [Ingress], ingress: [{}]",
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, "shop/api", "shop/db")
			s.apply("enforce", nativePolicy("all", earlier))
			s.command(allowPlanned)
			s.command("allow shop/api shop/db 7001")
			s.command(refusePlanned)
			s.expect(true, plannedCall)

			s.apply("enforce", nativePolicy("all", defaultDeny))
			s.expect(false, plannedCall)
			s.expect(true, call{"shop/api", "shop/db", 7001})
			if d := s.decide(plannedCall); (d.Ingress.Rule != "") != (name == "one open end") {
				t.Errorf("got %+v, want a rule only at an end whose verdict it decided", d)
			}
		})
	}
}

func TestRefusedRuleNeverTakesEffect(t *testing.T) {
	for name, c := range map[string]struct {
		policy string
		runs   []string
	}{
		"first policies": {"", []string{"--yes", "--yes"}},
		"narrowing":      {networkPolicy("same-namespace", "podSelector: {}, ingress: [{from: [{podSelector: {}}]}]"), []string{narrowShared, "--yes"}},
		"closing":        {"", []string{"--yes", "--yes --close"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			if c.policy != "" {
				s.apply("enforce", c.policy)
			}
			s.command(allowPlanned)
			s.refuseByAPI(plannedCall)
			s.refuseByAPI(plannedCall)

			before := s.policyNames()
			s.protect("", "--dry-run", "shop/api → shop/db TCP/7000: refused")
			if after := s.policyNames(); !slices.Equal(before, after) {
				t.Errorf("a dry run has changed the policies from %q to %q", before, after)
			}

			s.protect("", c.runs[0], "TCP/7000: refused")
			s.protect("", c.runs[1], "!refused")
			s.expect(true, apiCall)
			s.expect(false, plannedCall)
		})
	}
}

// saveActive copies the active policies to a folder, as a user does who begins to keep them in Git.
func (s *scene) saveActive(dir string) {
	policies, err := s.client.Policies(s.t.Context())
	s.check(err)
	for _, p := range policies {
		s.check(os.WriteFile(filepath.Join(dir, p.Name+".yaml"), []byte(p.YAML), 0o600))
	}
}

// A review edits no files, so the folder must not have a rule that applying it again would bring back.
func TestRefusalOutlastsFolderOfAllow(t *testing.T) {
	for name, isolate := range map[string]func(s *scene){
		"protect":      func(s *scene) { s.protect("", "--yes"); s.protect("", "--yes", finished) },
		"default deny": func(s *scene) { s.apply("enforce", nativePolicy("all", defaultDeny)) },
	} {
		t.Run(name, func(t *testing.T) {
			s, dir := newShop(t), t.TempDir()
			s.apply("", nativePolicy("other", "podSelector: {matchLabels: {app: none}}"))
			s.saveActive(dir)
			s.inFolder(dir, allowPlanned, "no policy needs a change")
			s.sync(dir)
			s.command(refusePlanned)
			s.sync(dir)

			isolate(s)
			s.sync(dir)
			s.expect(false, plannedCall)
		})
	}
}

// Without a decision, only its rules keep the call through a later narrowing of the folder.
func TestAllowWritesRulesWhereOnlyFolderIsOpen(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.apply("enforce", nativePolicy("all", defaultDeny))
	s.writeByHand(dir, "all", defaultDeny+", ingress: [{}], egress: [{}]")
	s.inFolder(dir, allowPlanned)
	s.sync(dir)

	s.apply("enforce", nativePolicy("all", defaultDeny))
	s.expect(true, plannedCall)
}

// The folder is applied by a tool that deletes nothing.
func TestRefusedRuleLeavesFolder(t *testing.T) {
	for state, refuse := range map[string]func(s *scene){
		"no longer active": func(s *scene) { s.command(refusePlanned) },
		"active":           func(s *scene) { s.refuseByAPI(plannedCall) },
	} {
		for _, writer := range []string{"protect -n shop --yes --accept traffic,start", "policy generate"} {
			t.Run(state+"/"+writer, func(t *testing.T) {
				s, dir := newShop(t), t.TempDir()
				s.command(allowPlanned)
				s.saveActive(dir)
				refuse(s)
				s.inFolder(dir, writer, "!"+drift)
				s.sync(dir)

				s.expect(true, apiCall)
				s.expect(false, plannedCall, strangerCall)
				if d := s.decide(plannedCall); d.Egress.Rule != "" || d.Ingress.Rule != "" {
					t.Errorf("got %+v, want a rule at neither end", d)
				}
			})
		}
	}
}

func TestOtherDecisionsOutlastRefusal(t *testing.T) {
	const allowWorld, refuseWorld = "allow world shop/db 7000", "review refuse world shop/db TCP/7000"
	office, stranger := call{"198.51.100.7", "shop/db", 7000}, call{"203.0.113.9", "shop/db", 7000}
	for name, c := range map[string]struct {
		commands []string
		stays    call
	}{
		"allowed again":     {[]string{allowPlanned, refusePlanned, allowPlanned}, plannedCall},
		"undone":            {[]string{allowPlanned, refusePlanned, refusePlanned, "undo --yes"}, plannedCall},
		"allowed for a day": {[]string{allowPlanned, refusePlanned, allowPlanned + " --for 24h"}, plannedCall},
		"a later network":   {[]string{refuseWorld, "allow 198.51.100.0/24 shop/db 7000"}, office},
		"an earlier host":   {[]string{"allow 198.51.100.7 shop/db 7000", allowWorld, refuseWorld}, office},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.dial(office)
			s.dial(stranger)
			edges := []api.Connection{{Client: "world", Server: "shop/db", Protocol: "TCP", Port: 7000}}
			_, err := s.client.Decide(t.Context(), api.ReviewRequest{Decision: "refuse", Edges: &edges})
			s.check(err)

			for _, line := range c.commands {
				s.command(line)
			}
			s.protect("", "--dry-run", "!: refused")

			s.apply("enforce", nativePolicy("all", defaultDeny))
			s.expect(true, c.stays)
			s.expect(false, stranger)
		})
	}
}

func TestAllowInFolderOutranksEarlierRefusal(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.command(allowPlanned)
	s.command(refusePlanned)
	s.apply("enforce", nativePolicy("db", selectsDB+", ingress: ["+fromClients+"]"))
	s.inFolder(dir, allowPlanned)
	for range 2 {
		s.protect("", "--yes --out "+dir, "!: refused")
		s.sync(dir)
		s.expect(true, plannedCall)
	}
}

func TestRuleThatReturnsFromFolderIsNamed(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.command(allowPlanned)
	s.saveActive(dir)
	s.command(refusePlanned)
	s.sync(dir)
	const remedy = "deny shop/api shop/db TCP/7000"
	if out, err := s.execute("", []string{"policy", "generate"}); err != nil || !strings.Contains(out, remedy) {
		t.Errorf("got error %v, want a warning with %q in:\n%s", err, remedy, out)
	}

	s.protect("", "--yes")
	s.protect("", "--yes", finished)
	s.sync(dir)
	s.inFolder(dir, "protect -n shop --yes", "TCP/7000 was denied in review")
}
