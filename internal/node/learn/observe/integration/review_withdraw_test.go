package observe_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
)

// The archive keeps an edge as it was when its node went down, including its hold.
func TestArchiveDoesNotRestoreLiftedHold(t *testing.T) {
	s := newScene(t)
	s.apply("enforce", webToCart)
	s.handle(egress(cart, 80), egress(cart, 80, atCart), egress(cart, 80, usage), egress(cart, 80, atCart, usage))
	allowed := s.evidence()
	if len(allowed) != 1 {
		t.Fatalf("got evidence %q, want the call", allowed)
	}

	s.Observer.Graph.Decide(s.Observer.Graph.Edges()[0].Key, flow.Decision{Withdrawn: s.now})
	s.apply("enforce", strings.Replace(webToCart, "port: 80", "port: 81", 1))
	s.Observer.ReviewNow()
	if got := s.evidence(); len(got) != 0 {
		t.Fatalf("while policy denies the call: got evidence %q, want none", got)
	}
	s.Observer.Merge(s.Observer.Graph.Edges())

	s.apply("enforce", webToCart)
	for port := range uint16(2) { // a later review reaches the same result
		s.Observer.ReviewNow()
		if got := s.evidence(); !slices.Equal(got, allowed) {
			t.Errorf("review %d after the rule has returned: got evidence %q, want %q", port, got, allowed)
		}
		s.handle(egress(cart, 90+port, dropped))
	}
}
