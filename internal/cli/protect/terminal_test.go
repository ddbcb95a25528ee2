package protect_test

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestConfirmationAcceptsOnlyLittleTraffic(t *testing.T) {
	s := newShop(t)
	s.start("shop/old", func(w *identity.Workload) { w.Adopted = true })
	s.dial(call{"shop/old", "198.51.100.7", 443})
	s.accept = ""

	s.protect("", "--yes", "too few calls", "!Plan: ")
	s.protect("y\n", "", "shop/api, shop/db had little traffic", "Write 2 policies", "shop/old: the start was not seen", "!too few calls", "!--accept traffic")
}

func TestPortsAreAskedByService(t *testing.T) {
	admin := call{firstVisitor.client, "shop/db", 22}
	for replies, sshIsOpen := range map[string]bool{"outside\ny\n": true, "each\nnobody\noutside\ny\n": false} {
		s := newShop(t, firstVisitor, admin)
		out := s.protect(replies, "", "shop/db TCP/22, TCP/5432 (called by 198.51.100.66):", "Done.")
		if strings.Count(out, "Who may call") != 1 {
			t.Errorf("want the choices once in:\n%s", out)
		}
		s.expect(true, nextVisitor)
		s.expect(sshIsOpen, admin)
	}
}

func TestScatteredPortsAreAskedAsARange(t *testing.T) {
	for _, client := range []string{firstVisitor.client, "shop/api"} {
		t.Run(client, func(t *testing.T) {
			s := newShop(t)
			for _, port := range []uint16{10400, 11900, 12000, 14500, 15200, 17800, 19100} {
				s.dial(call{client, "shop/db", port})
			}
			s.protect("", "--dry-run", "ports:shop/db:TCP=CHOICE", "!published:", "!write 2 policies")

			replies := "10000-20000\ny\n"
			if client == firstVisitor.client {
				replies = "10000-20000\naddresses\ny\n"
			}
			s.protect(replies, "", "TCP/10000-20000", "Write 2 policies", "Done.")
			s.protect("y\n", "", finished)
			s.expect(true, call{client, "shop/db", 10002}, call{client, "shop/db", 19998})
			s.expect(false, call{client, "shop/db", 20002}, call{nextVisitor.client, "shop/db", 10002})
		})
	}
}

func TestGuessIsMarkedBeforeTheConfirmation(t *testing.T) {
	s := newScene(t, "shop/api", "shop/db")
	for port := range uint16(8) {
		s.dial(call{"shop/api", "shop/db", 30000 + 10*port})
	}
	s.protect("n\n", "", "shop/db TCP/29950-30150*", "* More than was seen for shop/api, shop/db. The port changes", "!Done.")
}

func TestOpenAlertAboutAReplyHoldsEnforcement(t *testing.T) {
	s := newShop(t)
	s.Alerts.List.Now = s.now
	report := func(client, server string, from, to uint16, verdict policy.Verdict) {
		s.Observer.HandleRecord(client, flow.Record{
			Time: s.now(), Event: flow.NewConnection, Workload: client, Direction: policy.Egress, Count: 1, Verdict: verdict,
			Client: s.addrs[client], Server: s.addrs[server], Protocol: identity.UDP, ClientPort: from, Port: to,
		})
	}
	report("shop/api", "shop/db", 40000, 69, policy.Allow)
	s.protect("", "--yes")
	report("shop/db", "shop/api", 69, 40000, policy.Alert) // after the rules have forgotten the request
	s.Alerts.Work()
	s.Alerts.List.Flush()

	out := s.protect("", "--yes", "would be dropped in mode enforce", "2 are waiting", "!Done.")

	_, rest, _ := strings.Cut(out, "bulkhead alerts ack ")
	_, err := s.Alerting.MarkAlert(s.t.Context(), api.AlertMark{ID: strings.Fields(rest)[0], Ack: true})
	s.check(err)
	s.protect("", "--yes", "2 of 2", finished)
}

func TestTrialOfNewServiceCoversItsClients(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes")
	s.protect("", "--yes --close", finished)
	s.accept = ""
	s.protect("", "--yes --trial 1h cache db", "shop/cache is new, so it may also be called", "!shop/db is new", finished)

	s.start("shop/cache")
	needed := call{"shop/api", "shop/cache", 6379}
	s.work([]call{needed, {"shop/cache", "shop/db", 5432}})
	s.expect(false, call{"shop/api", "shop/db", 22})
	s.protect("", "--dry-run", "bulkhead allow shop/api shop/cache TCP/6379")

	s.command("undo --yes")
	s.expect(false, needed)
}

func TestWidePoliciesAreAskedTogether(t *testing.T) {
	const joint = "each to decide one by one"
	for name, tt := range map[string]struct {
		replies string
		want    []string
	}{
		"narrow": {"narrow\ny\n", []string{"Try narrower policies that only raise alerts for shop/api, shop/db?", "!Type narrow or keep"}},
		"keep":   {"keep\ny\n", []string{"Save your answers about shop/api, shop/db?", "!narrower", "Still open: all calls from shop/api, shop/db,"}},
		"each":   {"each\nkeep\nnarrow\ny\n", []string{"Save your answers about shop/api,", "only raise alerts for shop/db?"}},
		"later":  {"\n", []string{"!Type narrow or keep", "!Done."}},
		"a typo": {"y\nkeep\ny\n", []string{"Save your answers about shop/api, shop/db?"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.apply("enforce", networkPolicy("api", "podSelector: {matchLabels: {app: api}}, ingress: [{}]")+
				networkPolicy("db", "podSelector: {matchLabels: {app: db}}, ingress: [{}]"))
			s.protect(tt.replies, "", append(tt.want, joint, "NetworkPolicy shop/api allows", "No policy restricts the calls from shop/api, shop/db.")...)
		})
	}
}
