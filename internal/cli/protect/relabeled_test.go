package protect_test

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// newRelabeledShop returns services in mode alert that the policies of a folder enforce. shop/api has a second workload,
// which its policy does not select.
func newRelabeledShop(t *testing.T) (s *scene, dir string) {
	s, dir = newShop(t), t.TempDir()
	s.apply("", "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, spec: {podSelector: {}, isolate: false}, "+
		"metadata: {name: default-mode, namespace: shop, annotations: {"+policy.WorkloadModeAnnotation+": alert}}}")
	for range 2 {
		s.protect("", "--yes --out "+dir)
		s.sync(dir)
	}
	s.wantMode(policy.Enforce, "shop/api", "shop/db")
	s.start("shop/api", func(w *identity.Workload) { w.ID, w.Labels = "replacement", identity.Labels{"app": "visitor"} })
	return s, dir
}

// A service that gets other labels loses its policy, and the mode in it. Its new policy is tried before it is enforced.
func TestRelabeledServiceIsTriedAgain(t *testing.T) {
	for name, toFiles := range map[string]bool{"live": false, "files": true} {
		t.Run(name, func(t *testing.T) {
			s, dir := newRelabeledShop(t)
			s.Index.Withdraw("shop/api", identity.SourceCNI)
			s.wantMode(policy.AlertMode, "shop/api")

			for _, want := range []policy.Mode{policy.AlertMode, policy.Enforce} {
				if toFiles {
					s.protect("", "--yes --out "+dir, "!would also")
					s.sync(dir)
				} else {
					s.protect("", "--yes", "!would also")
				}
				s.wantMode(want, "shop/api")
				s.wantMode(policy.Enforce, "shop/db")
				s.expect(false, call{"shop/api", "staging/api", 9000})
			}
		})
	}
}

func TestGeneratedPolicyKeepsModeWhileOneWorkloadHasIt(t *testing.T) {
	s, _ := newRelabeledShop(t)
	generated, err := s.Query.Generate(t.Context(), api.GenerateRequest{Namespace: "shop"})
	s.check(err)
	s.apply("", generated)
	if got := s.Desired.Snapshot().ModeOf(s.Index.View().Peer(s.Index.View().Workload("shop/api").Addrs[0])); got != policy.Enforce {
		t.Errorf("got mode %s for the workload with the old labels, want enforce", got)
	}
}

// The last workload had a wrong label, which is corrected while the service is stopped.
func TestGeneratedPolicyKeepsModeOfStoppedService(t *testing.T) {
	s, _ := newRelabeledShop(t)
	s.Index.Withdraw("replacement", identity.SourceCNI)
	s.Index.Withdraw("shop/api", identity.SourceCNI)
	generated, err := s.Query.Generate(t.Context(), api.GenerateRequest{Namespace: "shop"})
	s.check(err)
	s.apply("", generated)
	s.start("shop/api", func(w *identity.Workload) { w.ID = "next" })
	s.wantMode(policy.Enforce, "shop/api")
}
