package cluster

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// A node that joins later never sees finished jobs. Each node therefore publishes the labels of its services without
// workloads, next to its endpoints, under keys that older versions ignore.

const (
	// endedKey is the key prefix of a service without workloads.
	endedKey = "@ended "
	// maxEnded limits how many such services one node publishes; the most recent are kept.
	maxEnded = 256
	// endedEvery is the interval at which they are checked for changes.
	endedEvery = 5 * time.Second
)

// routineEnded publishes services without workloads until ctx ends.
func (c *Member) routineEnded(ctx context.Context) error {
	var lastNews, lastGeneration uint64
	return routine.Every(ctx, endedEvery, func() {
		news := c.observer.Graph.News()
		generation := c.index.Generation()
		if news != lastNews || generation != lastGeneration {
			lastNews = news
			lastGeneration = generation
			c.publishEnded()
		}
	})
}

// publishEnded publishes the changes since the last call.
func (c *Member) publishEnded() {
	wanted := map[string][]byte{}
	for _, r := range c.endedServices(maxEnded) {
		value, err := encodeEndpoint(&identity.Workload{
			Namespace:      r.Namespace,
			Name:           r.Name,
			Service:        r.Service(),
			ServiceAccount: r.ServiceAccount,
			Labels:         r.PortableLabels(),
			Resolvers:      r.Resolvers,
		})
		if err == nil {
			wanted[endedKey+r.Service().String()] = value
		}
	}
	n, err := c.replaceEntries(endedKey, wanted)
	if err != nil {
		c.log.Error("services without a workload not shared with other nodes", "err", err)
	} else if n > 0 {
		c.log.Debug("services without a workload sent to other nodes", "count", n)
	}
}

// replaceEntries makes wanted the published entries with a key prefix, and returns how many changed. It modifies wanted.
func (c *Member) replaceEntries(prefix string, wanted map[string][]byte) (int, error) {
	var list []gossip.Entry
	for _, e := range c.State.Entries(c.cfg.Node, gossip.Endpoints) {
		if !strings.HasPrefix(e.Key, prefix) {
			continue
		}
		if value, still := wanted[e.Key]; !still {
			list = append(list, gossip.Entry{Key: e.Key}) // withdraws it
		} else if bytes.Equal(value, e.Value) {
			delete(wanted, e.Key)
		}
	}
	for key, value := range wanted {
		list = append(list, gossip.Entry{Key: key, Value: value})
	}
	if len(list) == 0 {
		return 0, nil
	}
	_, err := c.State.Write(gossip.Endpoints, list...)
	c.gossipJournal.markDirty()
	return len(list), err
}

// endedServices returns the services that ran on this node and now have no workload, most recent first.
func (c *Member) endedServices(limit int) (out []*identity.Remembered) {
	view := c.index.View()
	visited := map[identity.Service]bool{}
	for _, w := range view.Workloads {
		visited[w.Service] = true
	}
	visit := func(end flow.End, seenHere bool) {
		if end.Kind != identity.Pod || !seenHere || visited[end.Service] {
			return
		}
		visited[end.Service] = true
		if r := view.Remembered(end.Service); r != nil && len(r.Labels) > 0 {
			out = append(out, r)
		}
	}
	for _, e := range c.observer.Graph.Edges() {
		visit(e.Client, e.AtClient.Heard != 0)
		visit(e.Server, e.AtServer.Heard != 0)
	}
	slices.SortFunc(out, func(a, b *identity.Remembered) int {
		return cmp.Or(b.Last.Compare(a.Last), strings.Compare(a.Service().String(), b.Service().String()))
	})
	return out[:min(len(out), limit)]
}

// receiveEnded remembers a service that another node published, unless it is already known.
func (c *Member) receiveEnded(owner, key string) {
	value, exists := c.State.Entry(owner, gossip.Endpoints, key)
	if !exists {
		return
	}
	w, err := decodeEndpoint(owner, "ended", value)
	if err != nil || endedKey+w.Service.String() != key {
		c.log.Debug("service refused", "node", owner, "service", key, "err", err)
		return
	}
	c.index.Hear(identity.Remembered{
		Namespace:      w.Service.Namespace,
		Name:           w.Service.Name,
		ServiceAccount: w.ServiceAccount,
		Labels:         w.Labels,
		Last:           c.now(),
		Resolvers:      w.Resolvers,
	})
}
