package desired

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// generationRow converts a generation for the API.
func generationRow(g *store.Generation) api.Generation {
	out := api.Generation{Number: g.Number, Time: g.Time, Who: g.Who, UID: g.UID, PID: g.PID, Cause: g.Cause, Message: g.Message,
		State: g.State, Files: g.Files, Modes: len(g.Modes)}
	for _, c := range g.Changes {
		switch {
		case c.Before == nil:
			out.Created++
		case c.After == nil:
			out.Removed++
		default:
			out.Changed++
		}
	}
	return out
}

// History lists the generations that are kept, newest first.
func (st *State) History(_ context.Context, limit int) ([]api.Generation, error) {
	out := []api.Generation{}
	err := st.store.Generations(func(g store.Generation) bool {
		out = append(out, generationRow(&g))
		return limit == 0 || len(out) < limit
	})
	return out, err
}

// Generation returns one generation with its changes.
func (st *State) Generation(_ context.Context, n uint64) (api.Generation, error) {
	g, err := st.stored(n)
	if err != nil {
		return api.Generation{}, err
	}
	out := generationRow(g)
	for _, c := range g.Changes {
		row := api.GenerationChange{Name: c.Slot, What: "changed"}
		if s, err := store.ParsePolicyRef(c.Slot); err == nil {
			row.Name = s.String()
		}
		state := c.After
		switch {
		case c.Before == nil:
			row.What = "created"
		case c.After == nil:
			row.What, state = "removed", c.Before
		}
		if state != nil {
			row.File = state.File
		}
		out.Changes = append(out.Changes, row)
	}
	for _, m := range g.Modes {
		out.Changes = append(out.Changes, api.GenerationChange{Name: modeName(m.Service), What: modeText(m.Before) + " → " + modeText(m.After)})
	}
	return out, nil
}

func modeName(service string) string {
	if service == AllServices {
		return "mode of all other services"
	}
	return "mode of " + service
}

func modeText(m *policy.Mode) string {
	if m == nil {
		return "default"
	}
	return m.String()
}

func (st *State) stored(n uint64) (*store.Generation, error) {
	var found *store.Generation
	oldest := uint64(0)
	err := st.store.Generations(func(g store.Generation) bool {
		if oldest = g.Number; g.Number == n {
			found = &g
		}
		return g.Number > n
	})
	switch {
	case found != nil:
		return found, nil
	case err != nil:
		return nil, err
	case n > st.Snapshot().Generation:
		return nil, api.Errorf(api.NotFound, "generation %d: the newest is %d; bulkhead policy history lists them", n, st.Snapshot().Generation)
	}
	return nil, api.Errorf(api.NotFound, "generation %d is not kept any more; the oldest is %d", n, oldest)
}
