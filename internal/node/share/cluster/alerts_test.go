package cluster

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// sharedLoss returns an alert about lost quarantines that began with ops/api.
func sharedLoss(services ...string) alert.Shared {
	a := alert.Alert{
		Kind: alert.Unprotected, Client: alert.Party{Service: "ops/api"}, Details: &alert.Details{},
		Reason: strings.Join(services, ", ") + " lost its quarantine",
	}
	a.Details.AddAffected(services...)
	for _, service := range services[:min(len(services), 20)] {
		a.Advice += a.Suggest(command.Quarantine(service), advice.Quarantine, service)
	}
	return alert.Shared{Record: alert.Record{Alert: a}}
}

// v0.8.0 does not know the field Affected, and shows the reason to the team of the client.
func TestEarlierReleaseShowsNoLossOfAnotherTeam(t *testing.T) {
	for _, services := range [][]string{{"ops/api"}, {"ops/api", "shop/db"}, {"shop/db"}} {
		s := sharedLoss(services...)
		value, err := encodeAlert(s)
		var earlier alert.Shared
		if err != nil || json.Unmarshal(value, &earlier) != nil {
			t.Fatalf("got %s, %v", value, err)
		}
		earlier.Alert.Details.Affected = nil
		seen, _ := earlier.Alert.SeenFrom("ops")
		if isOwn := !strings.Contains(s.Alert.Reason, "shop"); strings.Contains(seen.Reason, "shop") || isOwn && seen.Reason != s.Alert.Reason {
			t.Errorf("loss of %v: team ops reads %q", services, seen.Reason)
		}

		if got, err := decodeAlert(value); err != nil || got.Alert.Reason != s.Alert.Reason {
			t.Errorf("loss of %v: this release reads %q, %v", services, got.Alert.Reason, err)
		}
	}
}

func TestLargeLossIsShared(t *testing.T) {
	for _, n := range []int{30, 200} {
		var services []string
		for i := range n {
			services = append(services, fmt.Sprintf("%063d/%063d", i, i))
		}
		value, err := encodeAlert(sharedLoss(services...))
		if err != nil || len(value) > maxSharedAlert {
			t.Errorf("%d services: got %d bytes, %v; want at most %d", n, len(value), err, maxSharedAlert)
		}
		got, _ := decodeAlert(value)
		if _, visible := got.Alert.SeenFrom(fmt.Sprintf("%063d", 25)); !visible {
			t.Errorf("%d services: a team does not see its loss", n)
		}
	}
}
