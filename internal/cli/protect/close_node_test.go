package protect_test

import (
	"context"
	"io"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

const ownNode = "10.88.255.1"

var (
	scrape    = call{ownNode, "shop/db", 9187}
	nodeQuery = call{ownNode, "shop/db", 5432}
)

// newScrapedShop returns two enforced services. The node called one of them while they were learning.
func newScrapedShop(t *testing.T, edits ...func(*identity.Workload)) *scene {
	s := newScene(t, "shop/web")
	s.start("shop/db", edits...)
	s.Index.SetNode([]netip.Addr{netip.MustParseAddr(ownNode)})
	s.learn([]call{{"shop/web", "shop/db", 5432}, scrape})
	_, _ = s.run("", "-n", "shop", "--yes") // steps remain
	s.command("protect -n shop --yes")
	return s
}

func TestTranscriptOfClosingTheNode(t *testing.T) {
	x := record(t, newScrapedShop(t), "close-node")
	out := x.enter("bulkhead protect -n shop --close-node")
	x.expect(true, scrape, nodeQuery)

	out = x.enter(x.next(out))
	x.expect(true, scrape, call{"shop/web", "shop/db", 5432})
	x.expect(false, nodeQuery, call{ownNode, "shop/web", 80})

	x.enter(x.printed(out, "To revert this change:") + " --yes")
	x.expect(true, nodeQuery)
}

func TestRuleForTheNodeIsUsed(t *testing.T) {
	s := newScrapedShop(t)
	s.apply("", `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: scrape, namespace: shop},
  spec: {podSelector: {matchLabels: {app: db}}, allowNode: false, ingress: [{from: [{network: node}], ports: [{port: 9187}, {port: 22}]}]}}`)
	x, err := s.client.Exposure(t.Context(), api.ExposureRequest{Services: []string{"shop/db"}, Details: true})
	s.check(err)

	got := map[string]string{}
	for _, p := range x.Services[0].Permissions {
		if p.Peer == "node" {
			got[p.Ports] = p.Class
		}
	}
	if want := map[string]string{"TCP/9187": api.ClassUsed, "TCP/22": api.ClassExcess}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLateCallOfTheNodeNeedsADecision(t *testing.T) {
	for verb, allowed := range map[string]bool{"allow": true, "deny": false} {
		t.Run(verb, func(t *testing.T) {
			x := record(t, newScrapedShop(t), "close-node-"+verb)
			x.dial(nodeQuery)
			x.enter("bulkhead protect -n shop --close-node")
			x.enter("bulkhead protect -n shop --close-node")
			x.expect(true, nodeQuery)
			x.expect(false, call{ownNode, "shop/web", 80})

			x.enter("bulkhead " + verb + " node shop/db TCP/5432 --yes")
			x.enter("bulkhead protect -n shop --close-node")
			x.expect(allowed, nodeQuery)
			x.expect(true, scrape)
			x.expect(false, call{ownNode, "shop/db", 22})
		})
	}
}

// The denial that the step asks for is accepted, although it applies only with the next run.
func TestDenialForTheNodeAwaitsTheStep(t *testing.T) {
	for name, flags := range map[string]string{"live": " --yes", "files": " --yes --out " + t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			s := newScrapedShop(t)
			s.dial(nodeQuery)
			wantExit := func(want int, line string) {
				t.Helper()
				out, err := s.execute("", strings.Fields(line+flags))
				if got := cli.NewEnv(nil, io.Discard, io.Discard).Exit(t.Context(), err); got != want {
					t.Errorf("%s: exit code %d (%v), want %d\n%s", line, got, err, want, out)
				}
			}
			wantExit(cli.ExitRefused, "deny node shop/db 9187")
			wantExit(cli.ExitNotYet, "protect shop/db --close-node")
			wantExit(cli.ExitNotYet, "deny node shop/db 5432")
		})
	}
}

func TestNodeStaysClosed(t *testing.T) {
	const foreign = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop},
  spec: {podSelector: {}, ingress: [{from: [{podSelector: {}}]}]}}`
	withForeignPolicy := func(t *testing.T, _ ...func(*identity.Workload)) *scene {
		s := newScene(t, "shop/web", "shop/db")
		s.Index.SetNode([]netip.Addr{netip.MustParseAddr(ownNode)})
		s.learn([]call{{"shop/web", "shop/db", 5432}, scrape})
		s.apply("", foreign)
		s.command("mode -n shop enforce --yes")
		return s
	}
	for name, create := range map[string]func(*testing.T, ...func(*identity.Workload)) *scene{"own": newScrapedShop, "separate": withForeignPolicy} {
		t.Run(name, func(t *testing.T) {
			s := create(t)
			_, _ = s.run("", "-n", "shop", "--close-node", "--yes") // steps remain
			s.command("protect -n shop --close-node --yes")
			for _, flags := range []string{"", "", "", "--prune", "--prune", "--lookups", "--close"} {
				out, _ := s.run("", strings.Fields("-n shop --yes "+flags)...) // steps may remain
				t.Log(out)
				s.expect(true, scrape)
				s.expect(false, nodeQuery)
			}
			s.command("deny node shop/db 9187 --yes")
			s.command("deny shop/web shop/db 5432 --yes")
			s.expect(false, scrape, nodeQuery)
		})
	}
}

// Files that are older than the step must not open the node again.
func TestFilesKeepTheNodeClosed(t *testing.T) {
	s, dir := newScrapedShop(t), t.TempDir()
	s.command("policy generate --out " + dir)
	_, _ = s.run("", "-n", "shop", "--close-node", "--yes") // steps remain
	s.command("protect -n shop --close-node --yes")

	for _, write := range []string{"protect --take-over --yes", "policy generate"} {
		s.command(write + " --out " + dir)
		s.command("policy apply --yes -f " + dir)
		s.expect(true, scrape)
		s.expect(false, nodeQuery, call{ownNode, "shop/web", 80})
	}
}

// Patch stands in for a kernel that can tell pods from the kubelet.
func (b backend) Patch(ctx context.Context, r api.PatchRequest) (api.Patch, error) {
	out, err := b.Service.Patch(ctx, r)
	for i := range out.NodeClosings {
		out.NodeClosings[i].OpenProbes = ""
	}
	return out, err
}

func TestClosingTheNodeNamesUnenforcedServices(t *testing.T) {
	for _, out := range []string{"", " --out " + t.TempDir()} {
		s := newScrapedShop(t)
		s.start("shop/new")
		s.protect("", "--close-node"+out, "shop/new stays open to its node")
	}
}

func TestClosingTheNodeWaitsForClientsOfProbes(t *testing.T) {
	s := newScrapedShop(t, func(w *identity.Workload) { w.ProbePorts = []uint16{8081} })
	s.accept = "start"
	s.clock.Store(time.Now().Unix())
	_, _ = s.run("", "shop/db", "--close-node", "--yes") // steps remain
	out, _ := s.run("", "shop/db", "--close-node", "--yes")
	if !strings.Contains(out, "--accept traffic:shop/db") {
		t.Errorf("the step does not wait:\n%s", out)
	}
	s.expect(true, nodeQuery)

	s.command("protect shop/db --close-node --accept traffic:shop/db --yes")
	s.expect(false, nodeQuery)
	s.expect(true, call{ownNode, "shop/db", 8081})
}

// Until the shadow is stored, "deny" would be refused.
func TestDenialForTheNodeIsAdvisedOnceItWorks(t *testing.T) {
	s := newScrapedShop(t)
	s.dial(nodeQuery)
	s.protect("", "--close-node --yes", "node → shop/db TCP/5432 was not learned", "bulkhead allow node shop/db TCP/5432", "!bulkhead deny")
	s.protect("", "--close-node --yes", "bulkhead deny node shop/db TCP/5432")
}

func TestAllowOfTheFirstRunLetsTheNextCloseTheNode(t *testing.T) {
	s := newScrapedShop(t)
	s.dial(nodeQuery)
	const allow = "allow node shop/db TCP/5432"
	s.protect("", "--close-node", "to allow it: bulkhead "+allow)
	s.command(allow) // the shadow is not stored yet
	s.protect("", "--close-node --yes", "!was not learned")
	s.protect("", "--close-node --yes", finished)
	s.expect(true, nodeQuery, scrape)
	s.expect(false, call{ownNode, "shop/db", 22})
}
