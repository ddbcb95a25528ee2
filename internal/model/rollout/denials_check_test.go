package rollout

import (
	"context"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// undeniableNames is a writer that has recorded every call, and can deny only those to shop/db.
type undeniableNames struct{ Advisor }

func (undeniableNames) Patch(_ context.Context, intent api.PatchRequest, _ string) (api.Patch, error) {
	var p api.Patch
	for _, c := range intent.Calls {
		if c.Server != "shop/db" {
			p.Failing, p.Edges = append(p.Failing, c.Connection), append(p.Edges, c.Connection)
		}
	}
	return p, nil
}

func TestRejectingAdvisesOnlyWhatWorks(t *testing.T) {
	r := NewRun(Options{}, undeniableNames{})
	r.Facts = &Facts{}
	r.Facts.Review.Held = []api.HeldEdge{{Edge: api.Edge{Client: "shop/api", Server: "held.example", Protocol: "TCP", Port: 443}}}

	for server, want := range map[string]string{
		"shop/db":         "bulkhead deny shop/api shop/db TCP/443",
		"held.example":    "bulkhead review refuse shop/api held.example TCP/443",
		"learned.example": "",
	} {
		got := r.Rejecting(t.Context(), api.Connection{Client: "shop/api", Server: server, Protocol: "TCP", Port: 443})
		if got[0].Stored != want {
			t.Errorf("%s: got %q, want %q", server, got[0].Stored, want)
		}
	}
}
