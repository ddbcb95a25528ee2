package protect_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const liveOnly = "lacks these policies"

// decideBeside allows or denies a call live, as if a controller owned the policies of the shop.
func (s *scene) decideBeside(deny bool, c call) {
	s.t.Helper()
	p, err := s.client.Patch(s.t.Context(), api.PatchRequest{
		Deny:  deny,
		Calls: []api.Call{{Connection: api.Connection{Client: c.client, Server: c.server, Port: c.port}}},
		Fixed: []api.PolicyName{{Kind: "Policy", Namespace: "shop", Name: "api"}, {Kind: "Policy", Namespace: "shop", Name: "db"}},
	})
	s.check(err)
	_, err = s.client.Apply(s.t.Context(), api.ApplyRequest{Edits: p.Edits})
	s.check(err)
}

// rebuilt returns another shop that has only the policies of a folder.
func rebuilt(t *testing.T, dir string) *scene {
	s := newShop(t)
	s.sync(dir)
	return s
}

func TestFolderAdoptsLiveDecisions(t *testing.T) {
	added := call{"shop/api", "shop/db", 9187}
	for line, c := range map[string]call{"allow shop/api shop/db 9187": added, "deny shop/api shop/db 5432": apiCall} {
		for _, command := range []string{"protect -n shop --take-over", line} {
			t.Run(line+"/"+command, func(t *testing.T) {
				s, dir := appliedFolder(t)
				allowed := c == added
				s.decideBeside(!allowed, c)
				before, err := s.client.Policies(t.Context())
				s.check(err)

				s.protect("", "--dry-run --out "+dir, liveOnly, "--take-over")
				s.inFolder(dir, command, "wrote", "!already", finished)
				s.protect("", "--take-over --out "+dir, "lacks no live change", "!wrote")

				// The files have the same names, so a controller adopts the objects, and a revert prunes them.
				other := rebuilt(t, dir)
				other.expect(allowed, c)
				if after, err := other.client.Policies(t.Context()); err != nil || len(after) != len(before) {
					t.Errorf("got %d policies in the files, %v; want the %d active ones", len(after), err, len(before))
				}
			})
		}
	}
}

func TestFolderAdoptsNoTemporaryOrForeignPolicy(t *testing.T) {
	s, dir := appliedFolder(t)
	s.start("staging/db")
	s.command("allow shop/api shop/db 9187 --for 2h")
	s.command("allow staging/api staging/db 80")
	s.apply("", chartPolicy)
	s.protect("", "--take-over --out "+dir, "lacks no live change")
}

func TestTakeOverKeepsEditsOutsideOfTheFolder(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.start("shop/web")
	own := networkPolicy("own", selectsDB+", ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 5432}]}]")
	s.apply("enforce", own)
	s.check(os.WriteFile(filepath.Join(dir, "web.yaml"), []byte(networkPolicy("web", "podSelector: {matchLabels: {app: web}}, policyTypes: [Egress]")), 0o600))
	s.sync(dir)
	metrics := call{"shop/api", "shop/db", 9187}

	// Each edit joins the files of the earlier ones.
	for _, command := range []string{"allow shop/web shop/db 5432", "deny shop/api shop/db 5432", "allow shop/api shop/db 9187"} {
		s.command(command)
		s.protect("", "--take-over --dry-run --out "+dir, "that are not in", "!wrote")
		s.protect("", "--take-over --out "+dir, "that are not in", "wrote")
		s.protect("", "--take-over --out "+dir, "lacks no live change")
	}

	// The manifest reverts the live edits, and the files keep their effect.
	if text := s.sync(dir); strings.Contains(text, "NetworkPolicy\nmetadata:\n  name: own") {
		t.Errorf("got\n%s\nwant no copy of the policy", text)
	}
	s.protect("", "--take-over --out "+dir, "lacks no live change")
	s.apply("enforce", own)
	s.expect(true, shortcut)
	s.expect(true, metrics)
	s.expect(false, apiCall)
}

func TestFolderTakesOverALiveRemoval(t *testing.T) {
	s, dir := appliedFolder(t)
	s.command("deny shop/api shop/db 5432")
	s.protect("", "--dry-run --out "+dir, drift, "Would allow: calls from shop/api to shop/db on TCP/5432")
	s.protect("", "--take-over --out "+dir, "wrote")
	rebuilt(t, dir).expect(false, apiCall)

	// A rule that is written again is ahead of the active policies.
	s.inFolder(dir, "allow shop/api shop/db 5432", "wrote")
	s.protect("", "--take-over --out "+dir, "lacks no live change")
	rebuilt(t, dir).expect(true, apiCall)
}

func TestFolderClosesEgressBesideAVendor(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	s.apply("enforce", chartPolicy)
	outbound := call{"shop/db", "203.0.113.7", 443}
	s.expect(true, outbound)

	s.protect("", narrowDB+" --out "+dir, "wrote", "does not narrow NetworkPolicy shop/chart", "!"+finished)
	if text := s.sync(dir); strings.Contains(text, "name: chart") {
		t.Errorf("got\n%s\nwant no copy of the vendor's policy", text)
	}
	s.expect(false, outbound)
	s.expect(true, apiCall)
}
