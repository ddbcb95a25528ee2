package protect_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (b backend) Generation(ctx context.Context, n uint64) (api.Generation, error) {
	return b.Desired.Generation(ctx, n)
}

func (backend) ClusterForce(context.Context) (api.ClusterForce, error) {
	return api.ClusterForce{}, api.Errorf(api.NotFound, "a scene has no cluster")
}

// newDeployedShop returns enforced services whose policies come from a folder, and the command that applies it.
func newDeployedShop(t *testing.T) (s *scene, dir, deploy string) {
	s = newScrapedShop(t)
	s.lookedUp = map[string][]string{"shop/db": {"updates.example"}}
	dir = t.TempDir()
	deploy = "policy apply --yes -f " + dir
	s.command("policy generate -n shop --out " + dir)
	s.command("policy delete shop/db --yes") // an identical file would change nothing
	s.command(deploy)
	return s, dir, deploy
}

// takeOptional runs protect twice with a flag: once for the shadows, and once for the restriction.
func (s *scene) takeOptional(flag string) {
	_, _ = s.run("", "shop/db", flag, "--yes") // a step remains
	s.command("protect shop/db --yes " + flag)
}

// editDB replaces the own policy of shop/db in a live change, which also deletes some shadows.
func (s *scene) editDB(edit func(*policy.Policy), shadows ...api.PolicyName) {
	own := s.Desired.Snapshot().Policies.Set.Find(policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "db"})
	text, err := policytext.Update(own.Text, own.Key(), edit)
	s.check(err)
	edits := []api.PolicyText{{PolicyName: api.PolicyName(own.Key()), Before: own.Text, After: text}}
	_, err = s.client.Apply(s.t.Context(), api.ApplyRequest{Edits: edits, Shadows: shadows})
	s.check(err)
}

func withList(p *policy.Policy) { p.Spec.Lookups = &policy.Lookups{Names: []string{"updates.example"}} }

// mergeList activates the list of shop/db in its own policy, as release v0.8.0 did although that came from a file.
func (s *scene) mergeList() {
	_, _ = s.run("", "shop/db", "--lookups", "--yes") // a step remains
	s.editDB(withList, api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: "db-lookups"})
}

func (s *scene) expectLookup(when, name string, want bool) {
	s.t.Helper()
	view := s.Index.View()
	if got, reason := s.Desired.Snapshot().Policies.Set.LookupsIn(view, view.Workload("shop/db")).Decide(name); got != want {
		s.t.Errorf("%s: the lookup of %s is allowed: %t (%s)", when, name, got, reason)
	}
}

// A list joins the own policy of its service only if that has no file. If a file appears later, the list moves out.
func TestListJoinsOnlyAPolicyWithoutAFile(t *testing.T) {
	isSeparate := func(s *scene) bool {
		return s.Desired.Snapshot().Policies.Set.Find(policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "db-lookups"}) != nil
	}
	s, _, _ := newDeployedShop(t)
	s.takeOptional("--lookups")
	if !isSeparate(s) {
		t.Error("the list has joined a policy from a file")
	}

	s = newScrapedShop(t)
	s.lookedUp = map[string][]string{"shop/db": {"updates.example"}}
	dir := t.TempDir()
	s.command("policy generate -n shop --out " + dir)
	s.takeOptional("--lookups")
	if isSeparate(s) {
		t.Error("the service has two policies, although only protect has written them")
	}
	s.command("policy apply --yes -f " + dir)
	s.expectLookup("after the first file", "updates.example", true)
	s.expectLookup("after the first file", "secret.example", false)
}

func TestListOutlastsTheFolder(t *testing.T) {
	for name, restrict := range map[string]func(*scene){
		"separate": func(s *scene) { s.takeOptional("--lookups") },
		"merged":   (*scene).mergeList,
	} {
		t.Run(name, func(t *testing.T) {
			s, _, deploy := newDeployedShop(t)
			restrict(s)
			s.command("allow shop/db _ldap._tcp.corp.example lookup --yes")
			for range 2 {
				s.command(deploy)
				s.expectLookup("after the folder", "updates.example", true)
				s.expectLookup("after the folder", "_ldap._tcp.corp.example", true)
				s.expectLookup("after the folder", "secret.example", false)
			}
			s.command("policy delete shop/db-lookups --yes")
			s.expectLookup("after the deletion", "secret.example", true)
		})

		t.Run(name+" replaced by its file", func(t *testing.T) {
			s, _, _ := newDeployedShop(t)
			restrict(s)
			s.command("policy apply --yes -f " + s.editedList("updates.example", "other.example"))
			s.expectLookup("after the file", "updates.example", false)
			s.expectLookup("after the file", "other.example", true)
		})

		t.Run(name+" by name", func(t *testing.T) {
			s, _, _ := newDeployedShop(t)
			restrict(s)
			out, err := s.execute("", strings.Fields("policy get shop/db-lookups"))
			if err != nil || !strings.Contains(out, "updates.example") || strings.Contains(out, "5432") {
				t.Errorf("got %s, %v; want only the list", out, err)
			}

			s.command("policy delete shop/db-lookups --yes")
			s.expectLookup("after the deletion", "secret.example", true)
			s.expect(true, call{"shop/web", "shop/db", 5432})
			s.expect(false, call{"shop/web", "shop/db", 22})
			s.command("undo --yes")
			s.expectLookup("after its undo", "secret.example", false)
		})

		t.Run(name+" taken over", func(t *testing.T) {
			s, dir, deploy := newDeployedShop(t)
			restrict(s)
			s.command("protect -n shop --take-over --yes --out " + dir)
			s.command(deploy + " --prune")
			s.expectLookup("after pruning", "secret.example", false)
		})
	}
}

func TestClosedNodeOutlastsTheFolder(t *testing.T) {
	s, _, deploy := newDeployedShop(t)
	s.takeOptional("--close-node")
	for range 2 {
		s.command(deploy)
		s.expect(true, scrape, call{"shop/web", "shop/db", 5432})
		s.expect(false, nodeQuery)
	}
	s.command("policy delete shop/db-node --yes")
	s.expect(true, nodeQuery)
}

func TestFileRemovesItsOwnRestriction(t *testing.T) {
	for name, restrict := range map[string]func(*scene){
		"written by hand": func(s *scene) { s.editDB(withList) },
		"adopted by a file": func(s *scene) {
			s.mergeList()
			text, err := s.execute("", strings.Fields("policy get shop/db"))
			s.check(err)
			path := filepath.Join(t.TempDir(), "db.yaml")
			s.check(os.WriteFile(path, []byte("# from Git\n"+text), 0o600))
			s.command("policy apply --yes -f " + path)
		},
	} {
		s, _, deploy := newDeployedShop(t)
		restrict(s)
		s.expectLookup(name, "secret.example", false)
		s.command(deploy)
		s.expectLookup(name+", and then removed", "secret.example", true)
	}
}

// editedList writes the list of shop/db to a file with one name replaced, and returns its path.
func (s *scene) editedList(old, name string) string {
	out, err := s.execute("", strings.Fields("policy get shop/db-lookups"))
	s.check(err)
	path := filepath.Join(s.t.TempDir(), "list.yaml")
	s.check(os.WriteFile(path, []byte(strings.ReplaceAll(out[strings.Index(out, "apiVersion"):], old, name)), 0o600))
	return path
}

func TestMergedListOutlastsItsPolicyHistory(t *testing.T) {
	s := newScrapedShop(t)
	s.lookedUp = map[string][]string{"shop/db": {"updates.example"}}
	dir := t.TempDir()
	s.command("policy generate -n shop --out " + dir)
	s.takeOptional("--lookups")
	for i := range 101 {
		s.command("mode ops/other " + []string{"alert", "learn"}[i%2] + " --yes")
	}

	s.command("policy apply --yes -f " + dir)
	s.expectLookup("after the file", "updates.example", true)
	s.expectLookup("after the file", "secret.example", false)
}

// The step keeps the calls that the node has made. A rule for the node that came from a file still ends with that file.
func TestFileRemovesItsOwnRuleForTheNode(t *testing.T) {
	s, _, deploy := newDeployedShop(t)
	fromNode := func(p *policy.Policy) {
		port := intstr.FromInt32(int32(nodeQuery.port))
		rule := policy.Rule{Peers: []policy.Peer{{Network: policy.NetworkNode}}, Ports: []policy.Port{{Port: &port}}}
		p.Spec.Ingress = append(p.Spec.Ingress, rule)
	}
	s.editDB(fromNode)
	s.takeOptional("--close-node")
	s.expect(true, scrape, nodeQuery)

	s.command(deploy)
	s.expect(true, scrape)
	s.expect(false, nodeQuery)
}

func TestMergedListOutlastsAShadowWithoutIt(t *testing.T) {
	s := newScrapedShop(t)
	s.lookedUp = map[string][]string{"shop/db": {"updates.example"}}
	dir := t.TempDir()
	s.command("policy generate -n shop --out " + dir)
	s.takeOptional("--lookups")

	s.command("policy apply --shadow --yes -f " + dir)
	s.command("policy promote shop/db --now --yes")
	s.expectLookup("after the promotion", "updates.example", true)
	s.expectLookup("after the promotion", "secret.example", false)

	s.command("undo --yes")
	s.command("policy delete shop/db-lookups --yes")
	s.expectLookup("after the deletion", "secret.example", true)
}
