package cluster

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
)

// remoteEdges caches the merged edges of the other nodes.
type remoteEdges struct {
	mu      sync.Mutex
	edges   []flow.Edge
	version string // the versions of the node states from which edges was built
}

// at returns the edges of a version, and calls merge if they are not cached.
func (r *remoteEdges) at(version string, merge func() []flow.Edge) []flow.Edge {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.version != version {
		r.edges = merge()
		r.version = version
	}
	return r.edges
}

func (r *remoteEdges) cachedVersion() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.version
}

// RemoteEdges returns the edges of other nodes, after archiving those of forgotten ones. The caller must not modify them.
func (c *Member) RemoteEdges() []flow.Edge {
	if c == nil {
		return nil
	}
	var versions strings.Builder
	var owners []string
	for _, h := range c.State.Heads() {
		if h.Kind == gossip.Edges && h.Owner != c.cfg.Node {
			fmt.Fprintf(&versions, "%q %d.%d\n", h.Owner, h.Version.Epoch, h.Version.Seq)
			owners = append(owners, h.Owner)
		}
	}
	c.archiveDeparted()
	fmt.Fprint(&versions, c.observer.ArchiveVersion())
	return c.remote.at(versions.String(), func() []flow.Edge {
		merged := flow.NewGraph(learned.ClusterLimits)
		for _, owner := range owners {
			merged.Restore(decodeEdges(c.State.Entries(owner, gossip.Edges), c.observer, c.log))
		}
		return merged.Edges()
	})
}

// decodeEdges skips invalid and obsolete edges.
func decodeEdges(entries []gossip.Entry, observer *observe.Observer, log *slog.Logger) (out []flow.Edge) {
	for _, entry := range entries {
		if e, err := flow.DecodeEdge(entry.Value); err != nil || e.Key.ID() != entry.Key {
			log.Debug("edge refused", "edge", entry.Key, "err", err)
		} else if observer.Accepts(&e) {
			out = append(out, e)
		}
	}
	return out
}

// RemoteEdgesVersion returns a value that changes with the edges of other nodes, as of the last call of RemoteEdges.
func (c *Member) RemoteEdgesVersion() string {
	if c == nil {
		return ""
	}
	return c.remote.cachedVersion()
}

// Observers returns the other nodes that publish observations.
func (c *Member) Observers() map[string]bool {
	if c == nil {
		return nil
	}
	out := map[string]bool{}
	for _, owner := range c.State.Owners() {
		out[owner] = owner != c.cfg.Node
	}
	return out
}
