package protect_test

import (
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

// policies returns the texts of all policies and shadows, and the modes.
func (s *scene) policies() map[string]string {
	s.t.Helper()
	list, err := s.client.Policies(s.t.Context())
	s.check(err)
	out := map[string]string{}
	for _, p := range list {
		out[p.Name+" "+p.Mode] = p.YAML
	}
	for service, mode := range s.modes() {
		out[service] = mode.String()
	}
	return out
}

// Each scene has several steps of one kind. They need one confirmation, and one undo reverts them all.
func TestOneConfirmationIsOneChange(t *testing.T) {
	enforced := func(s *scene) {
		s.lookedUp = map[string][]string{}
		s.protect("", "--yes")
		s.protect("", "--yes", finished)
	}
	for name, tt := range map[string]struct {
		prepare func(*scene)
		args    string
		titles  []string
	}{
		"a first policy and a narrower one": {
			func(s *scene) { s.apply("learn", chartPolicy) },
			"-n shop --answer wide:shop/db=narrow", []string{"set mode alert", "try narrower policies"},
		},
		"enforcing and narrowing": {
			func(s *scene) { s.apply("learn", chartPolicy); s.protect("y\n", "--answer wide:shop/db=narrow") },
			"-n shop", []string{"Enforce the policies", "narrow those of shop/db"},
		},
		"a first policy and an ended trial": {
			func(s *scene) {
				s.command("protect shop/api --trial 1m --yes")
				s.clock.Store(time.Now().Add(time.Hour).Unix())
				s.apply("", nativePolicy("tick", "podSelector: {matchLabels: {app: none}}")) // a change evaluates the rules that expire
			},
			"-n shop", []string{"Write 2 policies", "delete the expired policies"},
		},
		"two optional steps": {enforced, "-n shop --lookups --close-node", []string{"alerts for DNS lookups", "alerts for unknown calls"}},
		"three optional steps": {
			func(s *scene) { enforced(s); s.protect("", "--yes --lookups --close-node") },
			"-n shop --lookups --close-node --close", []string{"Block DNS lookups", "block unknown calls", "close shop"},
		},
		"two namespaces": {enforced, "-A --close", []string{"Close shop, staging"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			tt.prepare(s)
			before := s.policies()

			out, _ := s.run("y\ny\ny\n", strings.Fields(tt.args)...) // steps may remain
			undo := regexp.MustCompile(`bulkhead (undo \d+)`).FindAllStringSubmatch(out, -1)
			if strings.Count(out, "[y/N") != 1 || len(undo) != 1 || maps.Equal(before, s.policies()) {
				t.Fatalf("want one confirmation and one change in:\n%s", out)
			}
			for _, title := range tt.titles {
				if !strings.Contains(out, title) {
					t.Errorf("want %q in:\n%s", title, out)
				}
			}
			s.work([]call{apiCall})

			s.command(undo[0][1] + " --yes")
			if after := s.policies(); !maps.Equal(before, after) {
				t.Errorf("after the undo, got\n%v\nwant\n%v", after, before)
			}
		})
	}
}

func TestWhatBlocksHasItsOwnConfirmation(t *testing.T) {
	s := newShop(t)
	s.clock.Store(time.Now().Add(-2 * rollout.TriedEnough).Unix())
	s.protect("", "--yes")
	s.clock.Store(time.Now().Add(-time.Minute).Unix())
	s.start("shop/web")
	s.dial(call{"shop/web", "198.51.100.7", 443})

	s.protect("y\nn\n", "", "Write 1 policy in mode alert? [", "Enforce the policies of shop/api, shop/db? [", "!are enforced")
	if got := s.policies(); got["shop/web"] != "alert" || got["shop/db"] != "alert" {
		t.Errorf("got %v, want only the first change", got)
	}
}

func TestAllowedCallPrecedesNarrowing(t *testing.T) {
	s := newShop(t)
	s.apply("alert", networkPolicy("db", "podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {}}]}]"))
	s.dial(strangerCall)
	s.Observer.ReviewNow()

	s.protect("a\ny\n", "", "Would allow: calls to shop/db from staging/api", "Add the allowed calls", "!Narrow")
	s.protect("narrow\ny\ny\n", "", "Try narrower policies", "Enforce the policies of shop/api? [", "!--answer")
	s.protect("y\n", "", "Narrow and enforce the policies of shop/db? [", finished)
	s.start("shop/new")
	s.expect(true, apiCall, strangerCall)
	s.expect(false, call{"shop/new", "shop/db", 5432})
}

func TestCallAllowedElsewhereIsConfirmed(t *testing.T) {
	s := newShop(t)
	s.apply("alert", networkPolicy("db", "podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {}}]}]"))
	other := call{strangerCall.client, "shop/db", 22}
	s.work([]call{strangerCall, other})
	s.Observer.ReviewNow()
	s.decideEdge("accept", other)

	s.protect("a\nn\n", "", "Add the allowed calls to the policies of shop/db, and", "TCP/22, TCP/5432", "!Done.")
	s.expect(false, strangerCall, other)
}
