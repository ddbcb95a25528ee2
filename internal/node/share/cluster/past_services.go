package cluster

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// A service may have ended before this daemon started, and have no edge that carries its labels. It still counts in
// previews, and may have a policy or a mode. A daemon therefore copies the stopped services from another node.

// pastServices lists the services that a node remembers and that have no workload, most recent first.
type pastServices struct {
	Services []json.RawMessage `json:"services"` // each an identity.Remembered
	Complete bool              `json:"complete"` // the node has not just joined, or has copied a complete list
}

// pullPastServices copies the stopped services of a node, until one has sent a complete list. Later copies would bring
// back the jobs that this node has pruned.
func (c *Member) pullPastServices(ctx context.Context, node string) error {
	if c.hasPast.Load() {
		return nil
	}
	past, err := c.calls.services.Ask(ctx, node, nil)
	if err != nil {
		return err
	}

	for _, raw := range past.Services {
		var r identity.Remembered
		if err := json.Unmarshal(raw, &r); err != nil {
			return err
		}
		c.index.Hear(r)
	}
	if past.Complete {
		c.hasPast.Store(true)
	}
	return nil
}

func (c *Member) onServices(context.Context, string, rpc.Raw) (pastServices, error) {
	out := pastServices{Complete: c.hasPast.Load() || c.now().Sub(c.joined) > archiveSyncEvery}

	view := c.index.View()
	running := map[identity.Service]bool{}
	for _, w := range view.Workloads {
		running[w.Service] = true
	}
	stopped := slices.DeleteFunc(view.AllRemembered(), func(r *identity.Remembered) bool { return running[r.Service()] })
	slices.SortFunc(stopped, func(a, b *identity.Remembered) int { return b.Last.Compare(a.Last) })

	room := rpc.MaxResponse / 2
	for _, r := range stopped {
		raw, err := json.Marshal(r)
		room -= len(raw)
		if err != nil || room < 0 {
			return out, err
		}
		out.Services = append(out.Services, raw)
	}
	return out, nil
}
