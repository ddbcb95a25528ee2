package protect_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// awaitAlerts lets the alerts about all calls be sent.
func (s *scene) awaitAlerts() {
	s.Alerts.List.Now = s.now
	for range 5 {
		s.Alerts.Work()
		s.clock.Add(1)
	}
}

func TestDenialsAreGroupedUntilTheyAreAcknowledged(t *testing.T) {
	s := newPublicShop(t, "nobody")
	before := s.protect("", "", finished)
	for i := range 6 {
		s.dial(call{"shop/api", fmt.Sprint("203.0.113.", 1+i), 443})
		s.dial(call{"shop/db", fmt.Sprint("203.0.113.", 1+i), 443})
	}
	s.awaitAlerts()
	s.protect("", "", "12 calls need your decision", "denied   shop/api: 6 calls to", "denied   shop/db: 6 calls to", "!bulkhead allow")
	s.protect("", "--details", "bulkhead allow shop/api 203.0.113.")

	s.command("alerts ack --all --service shop/api")
	s.protect("", "", "6 calls need your decision", "!shop/api: 6 calls")
	s.command("alerts ack --all")
	if after := s.protect("", "", finished); after != before {
		t.Errorf("got\n%s\nwant\n%s", after, before)
	}

	s.dial(call{"shop/db", "203.0.113.1", 443})
	s.protect("", "", "1 call needs your decision", "blocked  shop/db → 203.0.113.1")
}

func TestAttackIsNotOfferedForAllowingFirst(t *testing.T) {
	s := newPublicShop(t, "nobody")
	s.dial(call{"shop/db", "203.0.113.1", 443})
	s.dial(call{"shop/api", "203.0.113.66", 4444})
	s.Alerts.Send(alert.Alert{
		Kind: alert.Beaconing, Severity: alert.High, Verdict: policy.Deny, Protocol: identity.TCP, Port: 4444,
		Client: alert.Party{Service: "shop/api"}, First: s.now().Add(-time.Second), Last: s.now(),
	})
	s.awaitAlerts()

	s.protect("", "", "run: bulkhead deny shop/api 203.0.113.66 TCP/4444", "!run: bulkhead allow shop/api", "run: bulkhead allow shop/db 203.0.113.1")
}

func TestTerminalIsAskedBeforeAnAlertEndsItsQuarantine(t *testing.T) {
	for _, line := range []string{"alerts ack ID", "deny ID 203.0.113.66", "allow ID"} {
		s := newPublicShop(t, "nobody")
		s.dial(call{"shop/api", "203.0.113.66", 4444})
		s.awaitAlerts()
		list := s.Alerts.List.List()
		id := list[len(list)-1].ID
		s.quarantine(t, "shop/api", id)

		args := strings.Fields(strings.Replace(line, "ID", id, 1))
		for _, answer := range []string{"n", "y"} {
			out, err := s.execute(answer+"\n", args)
			asks := strings.Contains(out, "ends the quarantine of shop/api. Continue?")
			if isCutOff := s.Desired.Snapshot().HasQuarantines(); !asks || isCutOff != (answer == "n") || (err != nil) != isCutOff {
				t.Errorf("%s, answer %s: got %v, in quarantine: %t\n%s", line, answer, err, isCutOff, out)
			}
		}
	}
}

func (s *scene) quarantine(t *testing.T, service, alertID string) {
	orders, err := state.QuarantineOrdersOf(api.QuarantineRequest{Services: []string{service}, Alert: alertID}, s.now())
	s.check(err)
	_, err = s.Desired.OrderQuarantines(t.Context(), orders, nil)
	s.check(err)
}

func TestDenialThatEndsAQuarantineNamesWhatItBreaks(t *testing.T) {
	s := newPublicShop(t, "nobody")
	s.Alerts.Send(alert.Alert{
		Kind: alert.NewEdge, Severity: alert.High, Verdict: policy.Allow, Protocol: identity.TCP, Port: 5432,
		Client: alert.Party{Service: "shop/api"}, Server: alert.Party{Service: "shop/db"}, First: s.now(), Last: s.now(),
	})
	s.awaitAlerts()
	list := s.Alerts.List.List()
	id := list[len(list)-1].ID
	s.quarantine(t, "shop/api", id)

	out, err := s.execute("", []string{"deny", id, "--yes"})
	if err != nil || !strings.Contains(out, "breaks  shop/api → shop/db TCP/5432") || s.Desired.Snapshot().HasQuarantines() {
		t.Errorf("got %v, want a release and the broken call\n%s", err, out)
	}
}
