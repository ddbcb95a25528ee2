package protect_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// adminAccepts lets shop/api call one address, whatever the policies of its namespace say.
const adminAccepts = `{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: vendor},
  spec: {tier: Admin, priority: 10, subject: {namespaces: {}}, egress: [{action: Accept, to: [{networks: [192.0.2.7/32]}]}]}}`

// notifications runs raise, and returns the alerts that the sinks have received. A follower is one of them.
func (s *scene) notifications(raise func()) (sent []json.RawMessage) {
	s.Alerts.Send(alert.Alert{Kind: alert.Cluster, Reason: "an earlier alert", First: s.now(), Last: s.now()})
	s.awaitAlerts()

	ctx, cancel := context.WithCancel(s.t.Context())
	following, done := make(chan struct{}), make(chan error)
	go func() {
		done <- s.Alerting.FollowAlerts(ctx, "", 1, func(raw json.RawMessage) error {
			if sent = append(sent, raw); len(sent) == 1 {
				close(following)
			}
			return nil
		})
	}()
	<-following
	raise()
	s.awaitAlerts()
	cancel()
	s.check(<-done)
	return sent[1:]
}

func TestAlertsAdviseOnlyDenialsThatWork(t *testing.T) {
	for server, works := range map[string]bool{"192.0.2.7": false, "192.0.2.8": true} {
		t.Run(server, func(t *testing.T) {
			s := newShop(t)
			s.inheritAlert()
			sent := s.notifications(func() {
				s.dial(call{"shop/api", server, 8443})
				s.apply("", adminAccepts) // a call that it allows already raises no alert
			})
			listed, err := s.Alerting.Alerts(t.Context(), string(alert.NewEdge), 0) // for "alerts" and its --watch
			if err != nil || len(sent) != 1 || len(listed) != 1 {
				t.Fatalf("got %s and the list %s, %v; want one alert", sent, listed, err)
			}

			var a alert.Alert
			for how, raw := range map[string]json.RawMessage{"sent": sent[0], "listed": listed[0]} {
				s.check(json.Unmarshal(raw, &a))
				if strings.Contains(string(raw), "bulkhead deny") != works || strings.Contains(a.Advice, advice.Undeniable) == works {
					t.Errorf("%s: got %s, want the advice to deny: %t", how, raw, works)
				}
			}
			_, err = s.execute("", []string{"deny", a.ID, "--yes"})
			if code := cli.NewEnv(nil, io.Discard, io.Discard).Exit(t.Context(), err); (code == cli.ExitRefused) == works {
				t.Errorf("deny: got the exit code %d, %v", code, err)
			}
		})
	}
}

func TestLongListsAdviseOnlyDenialsThatWork(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes")
	s.protect("", "--yes", finished)
	s.command("allow shop/api 0.0.0.0/0 443 --for 2h")
	const names = 60
	for i := range names {
		s.dialWithWaiver(fmt.Sprintf("host%d.example", i), flow.ByTemporaryRule)
	}
	s.protect("", "-o json", "bulkhead review refuse shop/api host59.example", "!bulkhead deny")
}

func TestLongRefusalAdvisesOnlyDenialsThatWork(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", nativePolicy("api", "podSelector: {matchLabels: {app: api}}, policyTypes: [Ingress]")) // its egress is open
	const names = 40
	for i := range names {
		s.dialWithWaiver(fmt.Sprintf("host%d.example", i), flow.ByTemporaryRule)
	}
	out := s.stdout("review", "refuse", "shop/api")
	if got := strings.Count(out, advice.Undeniable); got != names || strings.Contains(out, "bulkhead deny") {
		t.Errorf("got %d obstacles, want %d and no advice to deny:\n%s", got, names, out)
	}
}

func TestLongGenerateAdvisesOnlyDenialsThatWork(t *testing.T) {
	const names = 40
	s := newShop(t, call{"shop/api", "shop/db", 443})
	servers := []string{"shop/db"} // the only one that a Deny rule can name
	for i := range names {
		servers = append(servers, fmt.Sprintf("host%d.example", i))
		s.dialByName(servers[i+1])
	}
	s.apply("enforce", nativePolicy("all", defaultDeny))
	for _, server := range servers {
		s.command("allow shop/api " + server + " 443")
	}
	s.apply("enforce", nativePolicy("all", defaultDeny+", ingress: [{}], egress: [{}]"))
	for _, server := range servers {
		s.refuseByAPI(call{"shop/api", server, 443})
	}

	out, err := s.execute("", strings.Fields("policy generate -n shop"))
	s.check(err)
	for text, want := range map[string]int{"the next protect removes its rule": names, "bulkhead deny": 1, "bulkhead deny shop/api shop/db": 1} {
		if got := strings.Count(out, text); got != want {
			t.Errorf("got %q %d times, want %d:\n%s", text, got, want, out)
		}
	}
}
