package alert

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lossOf returns the current state of a loss of protection that began with ops/api.
func lossOf(now time.Time, services ...string) Alert {
	a := Alert{
		Kind: Unprotected, Severity: High, Verdict: policy.Allow, Time: now, First: now, Last: now, Count: 1,
		Client: Party{Service: "ops/api"}, Reason: strings.Join(services, ", ") + " lost mode enforce", Details: &Details{Episode: "loss"},
	}
	a.Details.AddAffected(services...)
	return a
}

// Any node may write the ServiceGraphs, so each must know which teams are affected now.
func TestTeamsFollowALoss(t *testing.T) {
	f := newFleet(t, "a", "b")
	for _, step := range []struct {
		lost []string
		want string
	}{
		{[]string{"ops/api"}, "ops/api"},
		{[]string{"ops/api", "shop/db"}, "ops/api shop/db"},
		{[]string{"shop/db"}, "shop/db"},
	} {
		f.nodes[0].Add(lossOf(f.clock.now, step.lost...), 0)
		f.pass(15 * time.Second)
		for _, n := range f.nodes {
			var seen []string
			for _, namespace := range []string{"ops", "shop"} {
				if a, visible := n.List()[0].SeenFrom(namespace); visible {
					seen = append(seen, a.Client.Service)
				}
			}
			if got := strings.Join(seen, " "); got != step.want {
				t.Errorf("loss of %v: the teams see %q on node %s, want %q", step.lost, got, n.Node, step.want)
			}
		}
	}
}

func TestLossWithManyCommandsIsShared(t *testing.T) {
	a := lossOf(morning, "shop/db")
	for range 20 {
		a.Details.Advice = append(a.Details.Advice, advice.Advice{Command: "bulkhead undo 2", Purpose: advice.Undo})
	}
	if s := (Shared{Record: Record{Alert: a}}); !s.valid() {
		t.Error("other nodes refuse the alert")
	}
}

func TestAffectedIsLimited(t *testing.T) {
	var services []string
	for i := range 2 * maxAffected {
		services = append(services, fmt.Sprintf("%063d/%063d", i, i))
	}
	a := lossOf(morning, services...)
	if text, _ := json.Marshal(a.Details.Affected); len(text) > 5<<10 {
		t.Errorf("the longest names take %d bytes of a shared alert", len(text))
	}
	if s := (Shared{Record: Record{Alert: a}}); !s.valid() {
		t.Error("other nodes refuse the alert")
	}

	a.Details.Affected = services
	if s := (Shared{Record: Record{Alert: a}}); s.valid() {
		t.Errorf("another node may send %d services", len(services))
	}
}

func TestOtherNodesFollowALossWithinANamespace(t *testing.T) {
	f := newFleet(t, "a", "b")
	for _, lost := range [][]string{{"ops/api"}, {"ops/api", "ops/db"}, {"ops/api"}} {
		want := lossOf(f.clock.now, lost...)
		f.nodes[0].Add(want, 0)
		f.pass(15 * time.Second)
		f.pass(15 * time.Second)
		if got, _ := f.nodes[1].List()[0].SeenFrom("ops"); got.Reason != want.Reason {
			t.Errorf("the other node shows %q, want %q", got.Reason, want.Reason)
		}
	}
}
