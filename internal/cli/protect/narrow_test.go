package protect_test

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	narrowShared = "--yes --answer " + sharedQuestion + "=narrow"
	narrowDB     = "--yes --answer wide:shop/db=narrow"
	narrowed     = "narrow the policies"
	discarded    = "delete the policies that only raise alerts"
)

func TestNarrowingAddsNoDeniedCall(t *testing.T) {
	s := newShop(t, strangerCall, webCall, shortcut)
	s.apply("enforce", sameNamespace)
	s.expect(false, strangerCall)
	s.protect("", narrowShared, "the active policies deny it", "Done.")
	s.protect("", "--yes", narrowed, "!Would allow")
	s.expect(false, strangerCall)
	s.expect(true, apiCall, webCall, shortcut)
}

func TestNarrowingOverridesNoDeny(t *testing.T) {
	s := newShop(t, shortcut)
	s.apply("enforce", sameNamespace+
		nativePolicy("db", selectsDB+", priority: 100, policyTypes: [Ingress]")+
		nativePolicy("no-web", selectsDB+", ingress: [{action: Deny, from: [{podSelector: {matchLabels: {app: web}}}]}]"))
	s.protect("", narrowShared, "Done.")
	s.protect("", "--yes", narrowed, "!Would allow")
	s.expect(false, shortcut)
	s.expect(true, apiCall)
}

// In a NetworkPolicy, the outside would be 0.0.0.0/0, which includes every pod.
func TestNarrowingNeedsNativePeer(t *testing.T) {
	s := newShop(t, firstVisitor)
	s.apply("enforce", chartPolicy)
	s.protect("", narrowDB+","+published+"=outside", "try narrower policies", "!0.0.0.0/0")
	s.protect("", "--yes", narrowed)
	s.expect(true, apiCall, nextVisitor)
	s.expect(false, strangerCall)
}

func TestOtherAnswerDiscardsShadows(t *testing.T) {
	for choice, then := range map[string]string{"keep": noExcess, "remove": "try narrower policies"} {
		t.Run(choice, func(t *testing.T) {
			s := newShop(t)
			s.apply("enforce", sameNamespace)
			s.protect("", narrowShared, "Done.")
			s.protect("", narrowShared+" --dry-run", narrowed, "!"+discarded)

			answer := "--answer " + sharedQuestion + "=" + choice
			s.protect("", "--yes "+answer, discarded, answer, "!"+narrowed, "!"+finished)
			s.protect("", "--yes "+answer, then)
			s.expect(true, call{"shop/db", "shop/api", 81})
		})
	}
}

// The policy that records the answer is not among those that are tried.
func TestAnswerWhileShadowsAreTried(t *testing.T) {
	start := func(t *testing.T, answers string) *scene {
		s := newShop(t)
		s.apply("enforce", nativePolicy("no-egress", selectsDB+", policyTypes: [Egress]"))
		s.protect("", narrowDB+answers, "try narrower policies")
		return s
	}

	t.Run("new", func(t *testing.T) {
		s := start(t, "")
		s.protect("", "--yes --answer "+published+"=outside", "!"+narrowed)
		s.protect("", "--yes", narrowed)
		s.expect(true, apiCall, nextVisitor)
		s.expect(false, strangerCall)
	})
	t.Run("changed", func(t *testing.T) {
		s := start(t, ","+published+"=outside")
		s.protect("", "--yes --answer "+published+"=nobody", discarded, "!"+narrowed)
		s.protect("", narrowDB, "try narrower policies")
		s.protect("", "--yes", narrowed)
		s.expect(true, apiCall)
		s.expect(false, nextVisitor)
	})
}

func TestNarrowingRestoresNoAnswerThatWasOverruled(t *testing.T) {
	for direction, rules := range map[string]string{
		"egress":  "ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 5432}]}], egress: [{}]",
		"ingress": "ingress: [{from: [{namespaceSelector: {}}]}], policyTypes: [Ingress, Egress]",
	} {
		t.Run(direction, func(t *testing.T) {
			s := newShop(t)
			s.apply("enforce", nativePolicy("db, annotations: {bulkhead.dev/answers: 'published:db:TCP/5432=outside'}", selectsDB+", "+rules))
			s.expect(false, nextVisitor)
			s.protect("", narrowDB, "try narrower policies")
			s.protect("", "--yes", narrowed, "!Would allow")
			s.expect(true, apiCall)
			s.expect(false, nextVisitor)
		})
	}
}

// The wide rule allows only a part of what the answer does.
func TestNarrowingKeepsAnAnswerThatAWideRuleImplements(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", nativePolicy("db, annotations: {bulkhead.dev/answers: 'published:db:TCP/5432=outside'}",
		selectsDB+", ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [192.0.2.0/24]}}, {podSelector: {}}]}], policyTypes: [Ingress, Egress]"))
	s.expect(true, nextVisitor)
	s.protect("", narrowDB, "try narrower policies")
	s.protect("", "--yes", narrowed)
	s.expect(true, apiCall, nextVisitor)
}

func TestNarrowingWithdrawsTheChoiceToKeep(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", chartPolicy)
	s.protect("", "--yes --answer wide:shop/db=keep", "save your answers")
	s.protect("", "--yes", noExcess)
	s.protect("", narrowDB, "try narrower policies")
	s.protect("", "--yes", narrowed)

	s.apply("enforce", nativePolicy("later", selectsDB+", ingress: [{}]"))
	s.protect("", "--yes", "Narrow it?")
}

func TestExcessOfAddressBlocks(t *testing.T) {
	mail, backup := call{"shop/db", "198.51.100.25", 25}, call{"shop/db", "192.0.2.5", 22}
	s := newShop(t, mail)
	s.apply("enforce", nativePolicy("db", selectsDB+`,
  ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 5432}]}],
  egress: [{to: [{ipBlock: {cidr: 198.51.100.0/24}}], ports: [{port: 25}]},
    {to: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{port: 22}]}]`))
	s.protect("", "--yes", "were seen: shop/db → 198.51.100.0/24 TCP/25.")
	s.protect("", narrowDB, "try narrower policies")
	s.protect("", "--yes", narrowed, "more than the learned calls")
	s.expect(true, mail, backup)
	s.expect(false, call{"shop/db", "198.51.100.26", 25})

	s.protect("", narrowDB, "--prune", "!To answer")
	s.protect("", "--yes --answer wide:shop/db=keep", noExcess, finished)
}

func TestNarrowingKeepsDNSName(t *testing.T) {
	s := newShop(t)
	names := []string{"backup.example.com"}
	for _, addr := range []string{"198.51.100.1", "198.51.100.2"} {
		c := s.connection(call{"shop/db", addr, 443})
		s.Observer.Graph.ObserveNamed(flow.Record{
			Time: s.now(), Event: flow.NewConnection, Workload: "shop/db", Direction: policy.Egress, Count: 1,
			Client: c.Client.Addr, Server: c.Server.Addr, Protocol: c.Protocol, Port: c.Port, Verdict: policy.Allow,
		}, c.Client, c.Server, nil, names)
	}
	s.apply("enforce", networkPolicy("chart", selectsDB+", ingress: [{}], egress: [{}]"))
	s.protect("", narrowDB, "shop/db   backup.example.com TCP/443", "!0.0.0.0/0")
	s.protect("", "--yes", narrowed)
	s.expect(false, call{"shop/db", "203.0.113.7", 443})
}

func TestNarrowingNamesTheCallThatItBreaks(t *testing.T) {
	s, late := newShop(t), call{"shop/api", "shop/db", 9187}
	s.apply("enforce", sameNamespace)
	s.protect("", narrowShared, "Done.")
	s.dial(late)

	const reason = "the change would break shop/api → shop/db TCP/9187"
	s.protect("", "--yes -o json", reason, "!needs a decision", "!"+finished)
	s.expect(true, late)
	s.accept += ",breaks"
	s.protect("", "--yes -o json", reason, "!needs a decision")
	s.expect(false, late)
}

func TestNarrowingKeepsUnusedAllow(t *testing.T) {
	for args, port := range map[string]uint16{"7000": 7000, "7000 --for 2h": 7000, "7000-7010": 7005} {
		t.Run(args, func(t *testing.T) {
			s := newShop(t)
			closedEgress := nativePolicy("api", "podSelector: {matchLabels: {app: api}}, policyTypes: [Egress], "+
				"egress: [{to: [{podSelector: {matchLabels: {app: db}}}], ports: [{port: 5432}]}]")
			s.apply("enforce", sameNamespace+closedEgress)
			s.command("allow shop/api shop/db " + args)

			s.protect("", narrowShared, "Done.")
			s.protect("", narrowShared, "Done.")
			s.expect(false, call{"shop/db", "shop/api", 81})
			s.expect(true, call{"shop/api", "shop/db", port})
		})
	}
}

func TestAnswerOfNetworksWaitsOnlyForWiderRules(t *testing.T) {
	for network, want := range map[string]string{"198.51.100.0/24": "!waits until", "198.51.100.64/26": "waits until"} {
		s := newShop(t, firstVisitor)
		s.apply("enforce", networkPolicy("office", selectsDB+", ingress: ["+fromClients+", {from: [{ipBlock: {cidr: 198.51.100.0/24}}], ports: [{port: 5432}]}]"))
		s.protect("", narrowDB+","+published+"="+network, "try narrower policies", want)
	}
}

// A service without calls gets no generated policy, so the answer narrow could not isolate its ingress.
func TestOpenDirectionIsAskedAboutOnlyIfItCanBeIsolated(t *testing.T) {
	const question = "No policy restricts the calls to shop/db"
	start := func(t *testing.T, rules string) *scene {
		s := newScene(t, "shop/db")
		s.apply("enforce", nativePolicy("db", selectsDB+", policyTypes: [Egress]"+rules))
		return s
	}

	t.Run("until the first call", func(t *testing.T) {
		s := start(t, "")
		s.protect("narrow\n", "", "Still open: all calls to shop/db", "!Type narrow", "!no effect")
		s.protect("", "--yes --details", "!policy generate")
		s.protect("", "--yes -o json", "!policy generate")
		s.protect("", "--yes -o json", "!wide:shop/db")
		s.start("shop/api")
		s.dial(apiCall)
		s.protect("", "--dry-run", question)
	})
	t.Run("beside a wide rule", func(t *testing.T) {
		start(t, ", egress: [{}]").protect("", "--yes --out "+t.TempDir(), "Narrow it?", "!"+question)
		start(t, ", egress: [{}]").protect("", "--yes", "Narrow it?", "!"+question)
	})
	t.Run("closed instead", func(t *testing.T) {
		s := start(t, "")
		s.protect("", "--yes --close", "Done.")
		s.start("shop/api")
		s.expect(false, apiCall)
	})
	t.Run("answered by a script", func(t *testing.T) {
		s := start(t, "")
		s.protect("", narrowDB, "has no effect", "!"+finished)
		s.protect("", "--yes --answer wide:shop/db=keep", "save your answers")
	})
}

// Services with the same calls share a generated policy. Asking about them needs no proposal for each.
func TestQuestionsAboutOpenDirectionsNeedOneProposal(t *testing.T) {
	s := newScene(t, "shop/db")
	for _, name := range []string{"a", "b", "c", "d"} {
		s.start("shop/"+name, func(w *identity.Workload) { w.Labels["tier"] = "shard" })
		s.dial(call{"shop/" + name, "shop/db", 5432})
		s.apply("enforce", nativePolicy(name, "podSelector: {matchLabels: {app: "+name+"}}, policyTypes: [Ingress]"))
	}

	s.protect("", "--dry-run -o json shop/a shop/b shop/c shop/d", "wide:shop/a", "wide:shop/d")
	if got := s.proposals.Load(); got != 1 {
		t.Errorf("%d proposals, want 1", got)
	}
}
