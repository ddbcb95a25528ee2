package protect_test

import (
	"io"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func answer(choice string) string { return "--yes --answer " + published + "=" + choice }

// newPublicShop returns an enforced shop whose database has had two visitors.
func newPublicShop(t *testing.T, choice string) *scene {
	s := newShop(t, firstVisitor, nextVisitor)
	s.protect("", answer(choice))
	s.protect("", "--yes", finished)
	return s
}

func TestBannedClientHoldsUpNobody(t *testing.T) {
	s := newShop(t, firstVisitor, nextVisitor)
	s.command("deny 198.51.100.66 shop/db 5432")
	s.protect("", answer("outside"), "!waiting")
	s.dial(firstVisitor)
	s.protect("", "--yes", "!deny world", finished)
	s.expect(true, nextVisitor)
	s.expect(false, firstVisitor)
}

func TestRemedyNamesOnlyTheDeniedClient(t *testing.T) {
	s := newShop(t, firstVisitor, nextVisitor)
	s.apply("alert", nativePolicy("db", selectsDB+", ingress: ["+fromClients+", {from: [{ipBlock: {cidr: 198.51.100.66/32}}]}]"))
	s.protect("", "--yes", "would break 203.0.113.7", "bulkhead deny 203.0.113.7 shop/db TCP/5432", "!deny world", notYet)
	s.command("deny 203.0.113.7 shop/db TCP/5432")
	s.protect("", "--yes", "!your decision", finished)
	s.expect(true, firstVisitor)
}

func TestDeniedAddressStaysThroughAnswer(t *testing.T) {
	s := newPublicShop(t, "addresses")
	s.command("deny 198.51.100.66 shop/db 5432")
	s.command("deny 192.0.2.0/24 shop/db 5432")
	s.protect("", answer("outside"), "Done.", finished)
	s.expect(false, firstVisitor, call{"192.0.2.1", "shop/db", 5432})
	s.expect(true, call{"203.0.113.8", "shop/db", 5432})
}

func TestPartOfPinnedRangeCanBeAllowed(t *testing.T) {
	s := newPublicShop(t, "addresses")
	s.command("deny 192.0.2.0/24 shop/db 5432")
	s.command("allow 192.0.2.1 shop/db 5432")
	s.expect(true, call{"192.0.2.1", "shop/db", 5432})
	s.expect(false, call{"192.0.2.2", "shop/db", 5432})
}

func TestTrialKeepsOrNamesDenials(t *testing.T) {
	s := newPublicShop(t, "addresses")
	for _, line := range []string{"deny 5432", "deny 22", "allow 8000-8100", "deny 8000-8100"} {
		s.command(strings.Replace(line, " ", " shop/api shop/db ", 1))
	}
	s.accept = ""
	s.protect("", "--yes --trial 1h shop/api", "your denial of shop/api → shop/db TCP/5432", "your denial of shop/api → shop/db TCP/22")
	s.expect(false, call{"shop/api", "shop/db", 8050})
}

func TestOwnDenialDoesNotStopNarrowing(t *testing.T) {
	s := newShop(t, firstVisitor)
	s.apply("enforce", chartPolicy)
	s.command("deny world shop/db 5432")
	s.protect("", narrowDB+","+published+"=outside", "try narrower policies", "your denial in Policy shop/deny-db-from-world stays")
	s.protect("", "--yes", narrowed)
	s.expect(false, firstVisitor, strangerCall)

	s.protect("", answer("outside"), "deny-db-from-world ingress[0]", "bulkhead allow world shop/db TCP/5432", notYet)
	s.command("allow world shop/db TCP/5432")
	s.protect("", answer("outside"), finished)
}

func TestNobodyClosesPortOrNamesRule(t *testing.T) {
	const group = "{apiVersion: bulkhead.dev/v1alpha1, kind: AddressGroup, metadata: {name: office}, spec: {cidrs: [198.51.100.66/32]}}\n"
	const fromOffice = ", ingress: [{from: [{addressGroup: office}], ports: [{port: 5432}]}]"

	s := newPublicShop(t, "addresses")
	s.apply("", group+nativePolicy("office", selectsDB+fromOffice))
	s.protect("", answer("nobody"), finished)
	s.expect(false, firstVisitor)

	s.apply("", nativePolicy("office", "podSelector: {}"+fromOffice))
	s.protect("", answer("nobody"), "waiting", "Policy shop/office", notYet)
}

func TestNetworksAsAnswer(t *testing.T) {
	neighbor := call{"198.51.100.1", "shop/db", 5432}
	s := newShop(t, firstVisitor, nextVisitor)
	s.protect("", "", "a network such as")
	s.protect("", answer("198.51.100.66/24"), "without host bits", "!Done.")
	s.protect("", answer("198.51.100.0/24+2001:db8::/32"), "198.51.100.0/24  shop/db TCP/5432")
	s.protect("", "--yes", "!To answer", noExcess, finished)
	s.expect(true, firstVisitor, neighbor, apiCall)
	s.expect(false, nextVisitor, strangerCall)

	s.protect("", answer("203.0.113.0/24"), "Done.", finished)
	s.expect(true, nextVisitor)
	s.expect(false, firstVisitor, neighbor)
}

func TestAllowForFutureService(t *testing.T) {
	s := newPublicShop(t, "addresses")
	s.protect("", "--yes --close", "shop/NAME --trial 1h", finished)
	if _, err := s.execute("", strings.Fields("allow shop/office shop/db 5432")); err == nil {
		t.Error("an unknown service was accepted without --future")
	}
	s.command("allow shop/office shop/db 5432 --future")
	s.start("shop/office")
	s.expect(true, call{"shop/office", "shop/db", 5432})
	s.expect(false, call{"shop/office", "shop/db", 22})
}

func TestUseBetweenRecordsIsNotIdleTime(t *testing.T) {
	s := newPublicShop(t, "nobody")
	s.dial(apiCall)
	s.clock.Add(80)
	s.protect("", "--prune --idle 3s", "No policy needs a change")
	s.clock.Add(20)
	s.protect("", "--prune --idle 3s", "unused since")
}

var vendorCall = call{"shop/api", "203.0.113.80", 443}

// dialByName records that vendorCall has passed after a lookup.
func (s *scene) dialByName(name string) { s.dialWithWaiver(name, "") }

// dialWithWaiver is like dialByName for a call that no permanent rule allows.
func (s *scene) dialWithWaiver(name string, waiver flow.Waiver) {
	c := s.connection(vendorCall)
	r := flow.Record{
		Time: s.now(), Event: flow.NewConnection, Workload: vendorCall.client, Direction: policy.Egress, Count: 1,
		Client: c.Client.Addr, Server: c.Server.Addr, Protocol: c.Protocol, Port: c.Port, Verdict: policy.Allow, Waiver: waiver,
	}
	s.Observer.Graph.ObserveLookups(r, c.Client, c.Server, nil, [][]string{{name}}, nil)
}

func TestDenialWithoutEffectIsNoSuccess(t *testing.T) {
	s := newShop(t)
	s.dialByName("ads.example")
	out, err := s.execute("", strings.Fields("deny shop/api ads.example 443"))
	if code := cli.NewEnv(nil, io.Discard, io.Discard).Exit(t.Context(), err); code != cli.ExitNotYet || !strings.Contains(out, "is recorded") {
		t.Errorf("got exit code %d and %q, want 4 and a recorded denial", code, out)
	}
	s.protect("", "--details", "!ads.example")
}

func TestPrintedDenialNamesWhatElseBreaks(t *testing.T) {
	s := newShop(t)
	s.dialByName("pay.example")
	s.protect("", "--yes")
	s.protect("", "--yes", finished)
	s.clock.Add(600)
	s.dial(vendorCall)
	s.protect("", "", "bulkhead deny shop/api 203.0.113.80 TCP/443", "denying it also breaks shop/api → pay.example TCP/443")
}

func TestNoAdviceToDenyNameUnderTemporaryBlock(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes")
	s.protect("", "--yes", finished)
	s.command("allow shop/api 0.0.0.0/0 443 --for 2h")
	s.dialWithWaiver("pay.example", flow.ByTemporaryRule)
	s.protect("", "", "bulkhead allow shop/api pay.example TCP/443", "would not reliably block it", "!bulkhead deny",
		"bulkhead review refuse shop/api pay.example TCP/443")
	if out, err := s.execute("", strings.Fields("review refuse shop/api pay.example TCP/443")); err != nil || strings.Contains(out, "bulkhead deny") {
		t.Errorf("the refusal: got %q, %v; want no advice to deny", out, err)
	}
	s.protect("", "", "!bulkhead allow shop/api pay.example")

	s.apply("", nativePolicy("web", "podSelector: {matchLabels: {app: api}}, egress: [{ports: [{port: 443}]}]"))
	out, err := s.execute("", strings.Fields("review refuse shop/api pay.example TCP/443 -o json"))
	if err != nil || !strings.Contains(out, `"obstacle": "a denial would not`) {
		t.Errorf("the refusal as JSON: got %s, %v; want its obstacle", out, err)
	}
}

func TestPreviewAdvisesOnlyDenialThatWorks(t *testing.T) {
	const remedy = "deny shop/api ads.example TCP/443"
	for peer, works := range map[string]bool{"{dnsName: ads.example}": true, "{ipBlock: {cidr: 203.0.113.0/24}}": false} {
		t.Run(peer, func(t *testing.T) {
			s, dir := newShop(t), t.TempDir()
			s.dialByName("ads.example")
			_, _ = s.execute("", strings.Fields(remedy)) // it is only recorded, because no policy isolates the client
			s.writeByHand(dir, "api", "podSelector: {matchLabels: {app: api}}, policyTypes: [Egress], egress: [{to: ["+peer+"], ports: [{port: 443}]}]")

			out, err := s.execute("", strings.Fields("policy apply --yes -f "+dir))
			s.check(err)
			if !strings.Contains(out, "you have denied") || strings.Contains(out, remedy) != works {
				t.Errorf("want a warning, with the advice to deny: %t\n%s", works, out)
			}
			if _, err := s.execute("", strings.Fields(remedy)); (err == nil) != works {
				t.Errorf("the denial: got %v", err)
			}
		})
	}
}

func TestGenerateAdvisesOnlyDenialThatWorks(t *testing.T) {
	for server, works := range map[string]bool{"shop/db": true, "ads.example": false} {
		t.Run(server, func(t *testing.T) {
			s, remedy := newShop(t, call{"shop/api", "shop/db", 443}), "deny shop/api "+server+" TCP/443"
			s.dialByName("ads.example")
			s.apply("enforce", nativePolicy("all", defaultDeny))
			s.command("allow shop/api " + server + " 443")
			s.apply("enforce", nativePolicy("all", defaultDeny+", ingress: [{}], egress: [{}]"))
			s.refuseByAPI(call{"shop/api", server, 443})

			out, err := s.execute("", strings.Fields("policy generate -n shop"))
			s.check(err)
			if !strings.Contains(out, "that you refused") || strings.Contains(out, remedy) != works {
				t.Errorf("want a warning, with the advice to deny: %t\n%s", works, out)
			}
			if _, err := s.execute("", strings.Fields(remedy+" --dry-run")); (err == nil) != works {
				t.Errorf("the denial: got %v", err)
			}
			s.protect("", "--yes", server+" TCP/443: refused")
		})
	}
}

func TestAlertAdvisesNoDenialThatARuleOutranks(t *testing.T) {
	const adminAllow = `{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: open}, spec: {
  tier: Admin, priority: 1, subject: {namespaces: {}}, egress: [{action: Accept, to: [{networks: [203.0.113.0/24]}]}]}}`
	s := newPublicShop(t, "nobody")
	s.dial(call{"shop/api", "203.0.113.66", 4444})
	s.awaitAlerts()
	list := s.Alerts.List.List()
	id := list[len(list)-1].ID

	for _, works := range []bool{true, false} {
		out, err := s.execute("", []string{"alerts", "show", id})
		s.check(err)
		if strings.Contains(out, "bulkhead deny") != works {
			t.Errorf("want the advice to deny: %t\n%s", works, out)
		}
		if _, err := s.execute("", []string{"deny", id, "203.0.113.66:TCP/4444", "--dry-run"}); (err == nil) != works {
			t.Errorf("the denial: got %v", err)
		}
		s.apply("", adminAllow)
	}
}
