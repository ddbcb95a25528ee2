package protect_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
)

func networkPolicy(name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: shop}, spec: {%s}}\n", name, spec)
}

func nativePolicy(name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: shop}, spec: {%s}}\n", name, spec)
}

const (
	selectsDB      = "podSelector: {matchLabels: {app: db}}"
	sharedQuestion = "wide:shop/same-namespace:NetworkPolicy"
)

var (
	sameNamespace = networkPolicy("same-namespace", "podSelector: {}, ingress: [{from: [{podSelector: {}}]}], egress: [{}]")
	chartPolicy   = networkPolicy("chart", selectsDB+", ingress: [{ports: [{port: 5432}]}]")
	webCall       = call{"shop/web", "shop/api", 80}
	shortcut      = call{"shop/web", "shop/db", 5432}
)

func (s *scene) decideEdge(decision string, c call) {
	s.t.Helper()
	_, err := s.client.Decide(s.t.Context(), api.ReviewRequest{Decision: decision, Client: c.client, Server: c.server, Protocol: "TCP", Port: c.port})
	s.check(err)
}

func TestTakeOverNamespace(t *testing.T) {
	for mode, choice := range map[string]string{"alert": "narrow", "enforce": "remove"} {
		t.Run(mode, func(t *testing.T) {
			s := newShop(t, webCall)
			s.apply(mode, sameNamespace+chartPolicy)
			s.protect("", "--yes", "!may call nothing", sharedQuestion, "NetworkPolicy shop/chart allows")
			s.protect("", "--yes", "!may call nothing", "3 of 3", "shop/api, shop/db, shop/web allow more than the learned calls", "see: bulkhead exposure -n shop\n"+finished)
			s.protect("", "--yes --close", "same-namespace keeps future services open", "!"+finished)

			answers := "--yes --answer wide:shop/db=narrow," + sharedQuestion + "=" + choice
			s.protect("", answers+" --dry-run", "try narrower policies", "!Done.")
			s.protect("", answers, "try narrower policies", "Done.", "!--answer", "!"+finished)
			rare := call{"shop/db", "shop/api", 81}
			if !s.dial(rare) || !s.dial(shortcut) {
				t.Fatal("got a denial while the narrower policies were tried, want none")
			}
			s.protect("", "--yes", "bulkhead allow shop/db shop/api TCP/81", "bulkhead deny shop/web shop/db TCP/5432", "!Done.", "!"+finished)
			s.command("allow shop/db shop/api TCP/81")
			s.command("deny shop/web shop/db TCP/5432")

			t.Log(s.protect("", "--yes --details", "narrow the policies", "3 pairs of services can connect (12 without", noExcess, finished))
			s.expect(true, webCall, apiCall, rare)
			s.expect(false, shortcut, strangerCall, nextVisitor, call{"shop/db", "203.0.113.7", 443})
			s.protect("", "--yes", "!Plan: ", "!To answer", finished)
			s.protect("", "--yes --close", finished)
		})
	}
}

func TestKeepSharedPolicy(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", networkPolicy("same-namespace", "podSelector: {}, ingress: [{}], egress: [{}]"))
	s.protect("", "--yes", "its policies deny nothing", "0 of 2", "!"+finished)
	s.protect("", "--yes --answer "+sharedQuestion+"=keep", "Done.", noExcess, finished)
	s.protect("", "--yes", "!To answer", finished)
	s.protect("", "--yes --answer "+sharedQuestion+"=narrow", "try narrower policies")
}

func TestNarrowingKeepsLaterChange(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", sameNamespace)
	s.protect("", "--yes --answer "+sharedQuestion+"=narrow", "Done.")
	s.apply("", strings.Replace(sameNamespace, "from: [", "from: [{ipBlock: {cidr: 203.0.113.7/32}}, ", 1))
	s.protect("", "--yes", "has changed since", discarded, "!"+finished)
	s.expect(true, nextVisitor)
	s.protect("", "", sharedQuestion)
}

func TestPolicyWithoutIsolationIsNoStage(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", nativePolicy("extra", selectsDB+", isolate: false, ingress: [{from: [{ipBlock: {cidr: 203.0.113.7/32}}]}]"))
	s.protect("", "--yes", "write policies that only raise alerts for shop/db", "!enforced")

	modes, err := s.client.Modes(t.Context())
	s.check(err)
	want := map[string]string{"shop/api": "alert", "shop/db": "shadow", "staging/api": "learning"}
	for _, m := range modes {
		if m.Stage != want[m.Service] {
			t.Errorf("%s: the API has the stage %q, want %q", m.Service, m.Stage, want[m.Service])
		}
	}
}

func TestPromotionEnforcesTheShadow(t *testing.T) {
	s := newShop(t, webCall)
	s.apply("enforce", nativePolicy("no-mail", "podSelector: {}, egress: [{action: Deny, ports: [{port: 25}]}]"))
	s.protect("", "--yes", "only raise alerts")
	s.dial(shortcut)
	s.dial(strangerCall)
	s.protect("", "--yes", "bulkhead allow shop/web shop/db TCP/5432", "bulkhead deny staging/api shop/db TCP/5432", "1 of 3")
	s.command("allow shop/web shop/db TCP/5432")
	s.command("deny staging/api shop/db TCP/5432")
	s.protect("", "--yes", "3 of 3", noExcess, finished)
	s.expect(true, apiCall, shortcut)
	s.expect(false, strangerCall)
}

func TestChangeDuringPromptIsKept(t *testing.T) {
	s := newShop(t)
	s.atPrompt = func() {
		s.apply("", nativePolicy("db", selectsDB+", ingress: [{from: [{ipBlock: {cidr: 203.0.113.7/32}}]}]"))
	}
	s.protect("y\n", "", "shop/db was changed after the plan was made", "!Done.")
	s.expect(true, nextVisitor)
}

func TestPruneRefusedAndUnused(t *testing.T) {
	s := newShop(t, webCall)
	s.protect("", "--yes")
	s.dial(shortcut)
	s.decideEdge("accept", shortcut)
	s.protect("", "--yes")
	s.protect("", "--yes", noExcess, finished)
	s.protect("", "--yes --prune", "No policy needs a change")

	s.decideEdge("refuse", shortcut)
	s.protect("", "--yes", "shop/web → shop/db TCP/5432 was denied in review, but policy still allows it", "more than the learned calls", "!Done.")
	if out := s.stdout("exposure", "shop/db"); !strings.Contains(out, "Allowed, but denied in review: ") || strings.Contains(out, "never used") {
		t.Errorf("exposure does not say that the call was denied in review:\n%s", out)
	}
	s.protect("", "--yes --prune", "refused", "Would no longer allow: calls from shop/web to shop/db on TCP/5432", "Done.", finished)
	s.expect(false, shortcut)
	s.expect(true, apiCall, webCall)

	s.protect("", "--yes --prune --idle 24h", "No policy needs a change")
	s.clock.Add(2 * 24 * 60 * 60)
	s.dial(apiCall)
	s.protect("", "--prune --idle 24h", "--prune --idle 24h0m0s --yes")
	s.protect("", "--yes --prune --idle 24h", "unused since", "Done.", finished)
	s.expect(false, webCall)
	s.expect(true, apiCall)
}

// BenchmarkAllNamespaces measures "exposure -A" and "protect -A" through the API. Each namespace has ten enforced services,
// of which each calls two others.
func BenchmarkAllNamespaces(b *testing.B) {
	for _, n := range []int{100, 1000} {
		name := func(i, offset int) string { return fmt.Sprintf("team%d/app%c", i/10, 'a'+(i+offset)%10) }
		s := newScene(b)
		for i := range n {
			s.start(name(i, 0))
		}
		for i := range n {
			s.dial(call{name(i, 0), name(i, 1), 80})
			s.dial(call{name(i, 0), name(i, 2), 80})
			s.clock.Add(-2) // a late first call would be held
		}
		protect := func(b *testing.B, want string) {
			for b.Loop() {
				if out, _ := s.run("", "-A"); !strings.Contains(out, want) {
					b.Fatalf("got\n%.2000s\nwant %q", out, want)
				}
			}
		}
		b.Run(fmt.Sprint("protect-first/", n), func(b *testing.B) { protect(b, fmt.Sprintf("write %d policies", n)) })

		p, err := s.client.Propose(b.Context(), api.ProposalRequest{})
		s.check(err)
		s.apply("enforce", p.YAML)
		b.Run(fmt.Sprint("protect-enforced/", n), func(b *testing.B) { protect(b, "Still open") })
		b.Run(fmt.Sprint("exposure/", n), func(b *testing.B) {
			for b.Loop() {
				if x, err := s.client.Exposure(b.Context(), api.ExposureRequest{}); err != nil || x.Pairs.Connect != 2*n {
					b.Fatalf("got %+v, %v; want %d pairs", x.Pairs, err, 2*n)
				}
			}
		})
	}
}

func TestRemediesForFiles(t *testing.T) {
	s := newShop(t, webCall)
	s.protect("", "--yes")
	s.dial(shortcut)
	s.dial(strangerCall)

	dir := t.TempDir()
	allow, deny := "allow shop/web shop/db TCP/5432 --out "+dir, "deny staging/api shop/db TCP/5432 --out "+dir
	s.protect("", "--dry-run --out "+dir, allow, deny)
	s.command(allow)
	s.command(deny)
	s.expect(false, shortcut)

	files, err := folder.Read(dir)
	s.check(err)
	_, err = s.client.Apply(t.Context(), api.ApplyRequest{Files: files})
	s.check(err)
	s.protect("", "--yes", "3 of 3", finished)
	s.expect(true, shortcut)
	s.expect(false, strangerCall)
}

const narrowAll = "--yes --answer wide:shop/web=narrow,wide:shop/api=narrow,wide:shop/db=narrow"

// newShopOfServers returns a scene whose policies isolate only the ingress, so that closing it would break its calls.
func newShopOfServers(t *testing.T) *scene {
	const onlyIngress = `
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: %[1]s, namespace: shop}
spec: {podSelector: {matchLabels: {app: %[1]s}}, policyTypes: [Ingress], ingress: [{}]}
---`
	s := newShop(t, webCall)
	s.apply("enforce", fmt.Sprintf(onlyIngress, "web")+fmt.Sprintf(onlyIngress, "api")+fmt.Sprintf(onlyIngress, "db"))
	return s
}

func TestClosingIsOfferedOnlyIfItBreaksNoCall(t *testing.T) {
	s := newShopOfServers(t)
	s.protect("", "--yes --details", "future services of shop are open", "! --close\n")
	s.protect("", "--yes --close", "close shop: it would break", "rules for both directions: bulkhead protect -n shop --answer wide:shop/")

	s.protect("", narrowAll, "try narrower policies")
	s.protect("", "--yes --details", "narrow the policies", " --close\n")
	s.protect("", "--yes --close", "close shop", finished)
	s.expect(true, webCall, apiCall)
}

func TestClosingBesideNarrowingNamesNextRun(t *testing.T) {
	s := newShopOfServers(t)
	const next = "bulkhead protect -n shop --accept traffic,start --close"
	s.protect("", narrowAll+" --close", "try narrower policies", "to continue: "+next, "!rules for both directions", "!"+finished)
	s.command(strings.TrimPrefix(next, "bulkhead ") + " --yes")

	s.start("shop/new")
	s.expect(true, webCall, apiCall)
	s.expect(false, call{"shop/new", "192.0.2.5", 443})
}

// newShopWithOpenEgress returns a protected shop in which no policy isolates the egress of shop/db.
func newShopWithOpenEgress(t *testing.T) *scene {
	const onlyIngress = `
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress]
  ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]`
	s := newShop(t, webCall, apiCall)
	s.apply("enforce", onlyIngress)
	s.protect("", "--yes --details --answer wide:shop/db=keep", "only the calls to shop/db are restricted")
	s.protect("", "--yes")
	return s
}

func TestClosingNamesOpenDirectionOfPresentService(t *testing.T) {
	s := newShopWithOpenEgress(t)
	s.protect("", "--close", "close shop", "the calls from shop/db are open now, and will be blocked too", "!the calls to", "!except")
	s.protect("", "--yes --details --close", "close shop", "!only the calls to")
}

func TestClosingNamesJobThatOnlyItsServerAllows(t *testing.T) {
	s := newShopWithOpenEgress(t)
	s.protect("", "--close", "close shop", "!do not run")
	s.apply("enforce", `
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db-jobs, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress: [{from: [{podSelector: {matchLabels: {app: reindex}}}], ports: [{port: 5432}]}]`)
	s.protect("", "--close", "do not run and have no policy, which will be denied: app=reindex;")
}

func TestClosingKeepsAllowedCallThatWasNeverMade(t *testing.T) {
	s := newShopWithOpenEgress(t)
	s.command("allow shop/db shop/web TCP/8080 --yes")
	s.protect("", "--yes --close", "will be blocked too, unless", "!allow it again")
	s.expect(true, call{"shop/db", "shop/web", 8080})
	s.expect(false, call{"shop/db", "shop/web", 8081})
}

func TestClosingKeepsNoCallThatWasDeniedSince(t *testing.T) {
	const deny = `
apiVersion: bulkhead.dev/v1alpha1
kind: GlobalPolicy
metadata: {name: no-database-clients}
spec:
  namespaceSelector: {}
  podSelector: {matchLabels: {app: web}}
  isolate: false
  priority: 1
  ingress: [{action: Deny, from: [{namespaceSelector: {}, podSelector: {matchLabels: {app: db}}}]}]`
	s := newShopWithOpenEgress(t)
	s.command("allow shop/db shop/web TCP/8080 --yes")
	s.apply("", deny)
	s.protect("", "--close", "will be blocked too", "!you allowed")
}
