package flow

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// TestOnlySuspiciousHoldsAreNews verifies that a waiver raises no alert, and does not hide a later suspicion.
func TestOnlySuspiciousHoldsAreNews(t *testing.T) {
	pod := func(name string) End {
		return End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: name}}
	}
	k := Key{Client: pod("web"), Server: pod("db"), Protocol: identity.TCP, Port: 80}
	for _, w := range waivers {
		g := NewGraph(Limits{})
		g.Restore([]Edge{{Key: k, AtClient: Tally{Allowed: 1, Waived: 1}, Waiver: ByLearnMode}})
		for _, step := range []struct {
			reason string
			news   int
		}{{w.Reason(), 0}, {"scan-like", 1}, {"another suspicion", 0}} {
			if news := g.SetHeld(map[Key]string{k: step.reason}); len(news) != step.news {
				t.Errorf("waiver %q, then %q: %d new edges, want %d", w, step.reason, len(news), step.news)
			}
		}
	}
}

// The stored form has only the reason of a hold. The sentence is spelled out because existing stores contain it.
func TestHoldSurvivesEncoding(t *testing.T) {
	for _, want := range []Hold{
		{},
		{Reason: "scan-like"},
		{Reason: "policy denies it, and mode alert let it pass", OnlyWaived: true},
	} {
		e := Edge{Key: Key{Protocol: identity.TCP, Port: 80}, Waiver: ByLearnMode}
		e.SetHold(want)
		data, err := EncodeEdge(e)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := DecodeEdge(data)
		if err != nil || decoded.Hold() != want {
			t.Errorf("got %+v (%v), want %+v", decoded.Hold(), err, want)
		}
	}
}
