package protect_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// sync applies the files of a folder, and returns their text.
func (s *scene) sync(dir string) string {
	s.t.Helper()
	files, err := folder.Read(dir)
	s.check(err)
	var texts []string
	for _, f := range files {
		texts = append(texts, f.Data)
	}
	text := strings.Join(texts, "---\n")
	s.apply("", text)
	return text
}

func (s *scene) wantMode(want policy.Mode, services ...string) {
	s.t.Helper()
	for _, service := range services {
		if got := s.Desired.Snapshot().ModeOf(s.Index.View().Peer(s.addrs[service])); got != want {
			s.t.Errorf("%s: got mode %s, want %s", service, got, want)
		}
	}
}

func TestEnforcingCommitIsOneLineInEachPolicy(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.protect("", "--yes --out "+dir, "wrote", "!bulkhead mode")
	tried := s.sync(dir)
	s.wantMode(policy.AlertMode, "shop/api", "shop/db")

	s.protect("", "--yes --out "+dir, "enforce the policies", "!bulkhead mode")
	s.protect("", "--yes --out "+dir, "!lacks") // before the commit is applied
	if got, want := s.sync(dir), strings.ReplaceAll(tried, "workload-mode: alert", "workload-mode: enforce"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	s.wantMode(policy.Enforce, "shop/api", "shop/db")

	generated, err := s.Query.Generate(t.Context(), api.GenerateRequest{Namespace: "shop"})
	s.check(err)
	s.apply("", generated)
	s.wantMode(policy.Enforce, "shop/api", "shop/db")

	s.apply("", tried)
	s.wantMode(policy.AlertMode, "shop/api", "shop/db")
}

func TestFolderGetsNoCopyOfALivePolicy(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.protect("", "--yes", "Done.")
	s.protect("", "--yes --out "+dir, "&& bulkhead mode shop/db default")
	if text := s.sync(dir); strings.Count(text, "isolate: false") != 2 || strings.Contains(text, "5432") {
		t.Errorf("got\n%s\nwant two policies that only carry a mode", text)
	}
	_, err := s.client.SetMode(t.Context(), api.ServiceMode{Service: "shop/db", Mode: api.ModeDefault})
	s.check(err)
	s.wantMode(policy.Enforce, "shop/db")
	s.wantMode(policy.AlertMode, "shop/api")
}

func TestClosingEnforcesFutureServices(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes")
	s.protect("", "--yes --close", "close shop", "!namespaceModes")
	s.start("shop/new")
	if s.dial(call{"203.0.113.7", "shop/new", 80}) || s.dial(call{"shop/new", "203.0.113.7", 80}) {
		t.Error("a call of the new service passed, want none")
	}
}

func TestFolderTakesOverALiveRule(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.protect("", "--yes --out "+dir)
	s.sync(dir)
	added := call{"shop/api", "shop/db", 9187}
	p, err := s.client.Patch(t.Context(), api.PatchRequest{Calls: []api.Call{
		{Connection: api.Connection{Client: added.client, Server: added.server, Port: added.port}},
	}})
	s.check(err)
	_, err = s.client.Apply(t.Context(), api.ApplyRequest{Edits: p.Edits})
	s.check(err)

	s.protect("", "--yes --out "+dir, "lacks these parts", "Would no longer allow: calls from shop/api to shop/db on TCP/9187", "--take-over")
	s.protect("", "--take-over --out "+dir, "wrote")
	s.protect("", "--out "+dir, "!lacks these parts")
	s.sync(dir)
	s.expect(true, added, apiCall)
	s.wantMode(policy.Enforce, "shop/db")
}

func TestClosingAgainAddsTheMode(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes")
	s.protect("", "--yes")
	s.apply("", "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: default-deny, namespace: shop}\n"+
		"spec: {podSelector: {}, policyTypes: [Ingress, Egress]}\n")
	s.protect("", "--yes --close", "close shop")
	s.protect("", "--yes --close", "!close shop")
	s.start("shop/new")
	s.wantMode(policy.Enforce, "shop/new")
}

func TestRevertedRuleIsNotWrittenAgain(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	for range 2 {
		s.protect("", "--yes --out "+dir)
		s.sync(dir)
	}
	added := call{"shop/api", "shop/db", 9187}
	s.dial(added)

	for range 2 { // it can be accepted again
		s.clock.Add(1)
		_, err := s.client.Decide(t.Context(), api.ReviewRequest{
			Decision: "accept", Client: added.client, Server: added.server, Protocol: "TCP", Port: added.port,
		})
		s.check(err)
		commit := t.TempDir()
		s.check(os.CopyFS(commit, os.DirFS(dir)))
		s.protect("", "--yes --out "+commit, "wrote")
		s.sync(commit)
		s.expect(true, added)
		s.dial(added)
		s.Observer.ReviewNow()

		s.sync(dir) // the revert
		s.protect("", "--yes --out "+dir, "!wrote", added.String(), "1 call needs your decision")
	}
}

func TestTakeOverNamesUnusedArguments(t *testing.T) {
	s := newShop(t)
	for _, other := range []string{"--lookups", "--answer wide:shop/db=keep"} {
		s.protect("", "--take-over --out "+t.TempDir()+" "+other, "has no effect with --take-over", finished)
	}
}

func TestNarrowingInFilesPromisesNoShadows(t *testing.T) {
	s := newWideShop(t)
	s.protect("", "--dry-run --details", "only raise alerts at first")
	s.protect("", "--dry-run --details --out "+t.TempDir(), "in force as soon as the files are applied", "!only raise alerts")
}

func TestActivatingShadowNeedsNoConfirmation(t *testing.T) {
	s, file := newShop(t), filepath.Join(t.TempDir(), "lookups.yaml")
	for _, mode := range []string{"shadow", "enforce"} {
		text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: lookups, namespace: shop}, " +
			"spec: {mode: " + mode + ", podSelector: {}, isolate: false, lookups: {names: []}}}"
		s.check(os.WriteFile(file, []byte(text), 0o600))
		s.command("policy apply -f " + file)
	}
}
