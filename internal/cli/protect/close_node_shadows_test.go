package protect_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// shadowNames returns the sorted names of all shadows.
func (s *scene) shadowNames() (names []string) {
	s.t.Helper()
	list, err := s.client.Policies(s.t.Context())
	s.check(err)
	for _, p := range list {
		if p.Mode == "shadow" {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return names
}

// nodeShadow returns a shadow in the form that the first step writes.
func nodeShadow(name, app string) string {
	return "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: " + name + ", namespace: shop}, spec: " +
		"{mode: shadow, podSelector: {matchLabels: {app: " + app + "}}, isolate: false, allowNode: false}}"
}

// In Kubernetes, the name of a shadow has a suffix.
func TestClosingTheNodeDeletesSuffixedShadow(t *testing.T) {
	s := newScrapedShop(t)
	s.apply("", nodeShadow("web-close-node.shadow", "web"))
	s.command("protect shop/web --close-node --yes")
	s.expect(false, call{ownNode, "shop/web", 80})
	if got := s.shadowNames(); len(got) > 0 {
		t.Errorf("got the shadows %v, want none", got)
	}
}

func TestLaterRunDeletesRemainingNodeShadows(t *testing.T) {
	s := newScrapedShop(t)
	_, _ = s.run("", "-n", "shop", "--close-node", "--yes") // steps remain
	s.command("protect -n shop --close-node --yes")
	for name, app := range map[string]string{"web-close-node.shadow": "web", "db-close-node.shadow": "db", "mine": "db"} {
		s.apply("", nodeShadow(name, app))
	}

	for _, tt := range []struct{ args, left string }{
		{"shop/web", "db-close-node.shadow mine"},
		{"-n shop", "mine"},
	} {
		out, err := s.run("", strings.Fields(tt.args+" --close-node --yes")...)
		if got := strings.Join(s.shadowNames(), " "); err != nil || got != tt.left || !strings.Contains(out, discarded) {
			t.Errorf("%s: got the shadows %q and %v, want %q\n%s", tt.args, got, err, tt.left, out)
		}
	}
	s.expect(true, scrape)
	s.expect(false, nodeQuery)
}

func TestServicesWithSameLabelsShareNodeShadow(t *testing.T) {
	s, dir := appliedFolder(t)
	s.inFolder(dir, "protect -n shop --accept traffic,start --yes")
	s.command("mode -n shop enforce --yes")
	s.sync(dir)
	s.inFolder(dir, "protect -n shop --close-node --yes", "raise alerts for unknown calls")
	s.sync(dir)

	s.start("shop/db-renamed", func(w *identity.Workload) { w.Labels = identity.Labels{"app": "db"} })
	s.inFolder(dir, "protect -n shop --close-node --yes", "block unknown calls", "!nothing was written")
}
