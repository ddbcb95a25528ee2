package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/observe"
)

// edgesRequest asks a node for the edges that the sender lacks.
type edgesRequest struct {
	Want   []byte   // from [gossip.State.Request]
	Absent []string // nodes that are down and whose edges the sender has
	Report bool
}

type edgesResponse struct {
	Messages [][]byte // for [gossip.State.Receive]
	Version  gossip.Version
	Archive  learned.Summary
	Report   observe.Report
}

// Survey fetches the current edges and a report from every other node. The report of a node that does not
// respond consists of a gap.
func (c *Member) Survey(ctx context.Context) map[string]observe.Report {
	if c == nil {
		return nil
	}
	reports := c.forEachNode(ctx, c.others(gossip.Alive), func(ctx context.Context, node string) (observe.Report, error) { return c.pullEdges(ctx, node, true) })
	for _, node := range c.AbsentNodes() {
		reports[node] = gap("it is down, so its recent connections are unknown; if it is gone for good, run: bulkhead cluster forget " + node)
	}
	return reports
}

// AbsentNodes returns the nodes that are down but still belong to the cluster.
func (c *Member) AbsentNodes() []string {
	if c == nil {
		return nil
	}
	return slices.DeleteFunc(c.absentOwners(), func(node string) bool { return c.kubernetes.RemovedNode(c.cfg.Node, node) })
}

func gap(text string) observe.Report { return observe.Report{Gaps: []string{text}} }

// forEachNode calls do concurrently, for at most [fanout.Deadline].
func (c *Member) forEachNode(ctx context.Context, nodes []string, do func(context.Context, string) (observe.Report, error)) map[string]observe.Report {
	var mu sync.Mutex
	out := map[string]observe.Report{}
	fanout.Each(ctx, nodes, func(ctx context.Context, node string) {
		r, err := do(ctx, node)
		if err != nil {
			r = gap(fmt.Sprintf("it did not report its connections (%v)", err))
		}
		mu.Lock()
		defer mu.Unlock()
		out[node] = r
	})
	return out
}

// Peers implements [fanout.Transport]. Nodes that left or whose Node object was deleted are neither alive nor down.
func (c *Member) Peers() (alive, down []string) {
	select {
	case <-c.ready:
	default:
		return nil, nil // not joined yet
	}
	alive, left := c.others(gossip.Alive), c.others(gossip.Left)
	down = slices.DeleteFunc(slices.Concat(c.others(gossip.Dead), c.absentOwners()), func(node string) bool {
		return slices.Contains(alive, node) || slices.Contains(left, node) || c.kubernetes.RemovedNode(c.cfg.Node, node)
	})
	slices.Sort(down)
	return alive, slices.Compact(down)
}

// absentOwners returns the nodes that are down and whose published state this node has.
func (c *Member) absentOwners() []string {
	alive := map[string]bool{c.cfg.Node: true}
	for _, node := range c.others(gossip.Alive) {
		alive[node] = true
	}
	return slices.DeleteFunc(c.State.Owners(), func(node string) bool { return alive[node] })
}

// pullEdges brings this node up to date with another node's published edges and its archive.
func (c *Member) pullEdges(ctx context.Context, node string, report bool) (observe.Report, error) {
	var r edgesResponse
	if err := c.askJSON(ctx, node, "edges", edgesRequest{c.State.Request(node, gossip.Edges), c.absentOwners(), report}, &r); err != nil {
		return observe.Report{}, err
	}
	for _, m := range r.Messages {
		if _, err := c.State.Receive(node, m); err != nil {
			return observe.Report{}, err
		}
	}
	if c.State.Version(node, gossip.Edges).Before(r.Version) {
		return observe.Report{}, errors.New("its edges changed during the transfer")
	}
	err := c.observer.PullArchive(r.Archive, func(request []byte) ([]byte, error) { return c.Ask(ctx, node, "archive", request) })
	return r.Report, err
}

func (c *Member) askJSON(ctx context.Context, node, what string, request, response any) error {
	body, err := json.Marshal(request)
	if err == nil {
		body, err = c.Ask(ctx, node, what, body)
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(body, response)
}

func (c *Member) onEdges(ctx context.Context, from string, body []byte) (_ []byte, err error) {
	var q edgesRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	var r edgesResponse
	if q.Report {
		r.Report = c.observer.Report(ctx)
	}
	c.publishEdges(math.MaxInt)
	c.archiveAbsent(q.Absent)
	r.Version, r.Archive = c.State.Version(c.cfg.Node, gossip.Edges), c.observer.ArchiveSummary()
	if r.Messages, err = c.State.Receive(from, q.Want); err != nil {
		return nil, err
	}
	return json.Marshal(r)
}
