package daemon

import (
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestModeForNobody: a policy with a mistyped label selects nobody. The mode that is applied with it is nobody's then,
// and not everybody's.
func TestModeForNobody(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	d.add(n.pod("web-1"))
	r := d.apply("enforce", fixture.Allowing("typo", "wbe"))
	if len(r.Modes) > 0 || !slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.Contains(w, "no service's mode was changed") }) {
		t.Errorf("applied: %+v", r)
	}
	all, err := d.client.Modes(ctx)
	n.must(err)
	for _, m := range all {
		if m.Mode != "learn" {
			t.Errorf("%s is in mode %s", m.Service, m.Mode)
		}
	}
}
