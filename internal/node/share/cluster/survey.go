package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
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

// Survey fetches the current edges and a report from every other node. For a node that does not respond, the
// report has only an entry in Gaps that says why.
func (c *Member) Survey(ctx context.Context) map[string]observe.Report {
	if c == nil {
		return nil
	}
	var mu sync.Mutex
	alive, down := c.Peers()
	reports := map[string]observe.Report{}
	fanout.Each(ctx, alive, func(ctx context.Context, node string) {
		r, err := c.pullEdges(ctx, node, true)
		if err != nil {
			r = gap(fmt.Sprintf("it did not report its connections (%s)", fanout.Missing(node, err).Reason))
		}
		mu.Lock()
		defer mu.Unlock()
		reports[node] = r
	})
	for _, node := range down {
		reports[node] = gap("it is down, so its recent connections are unknown; " +
			"if it is gone for good, run: " + command.ForgetNode(node).String())
	}
	return reports
}

// AbsentNodes returns the nodes that are down but still belong to the cluster.
func (c *Member) AbsentNodes() []string {
	if c == nil {
		return nil
	}
	_, down := c.Peers()
	return down
}

func gap(text string) observe.Report { return observe.Report{Gaps: []string{text}} }

// Peers implements [fanout.Transport]. Nodes that left or were retired are neither alive nor down.
func (c *Member) Peers() (alive, down []string) {
	select {
	case <-c.ready:
	default:
		return nil, nil // not joined yet
	}
	alive = c.others(gossip.Alive)
	left := c.others(gossip.Left)
	retired := c.retired()
	down = slices.DeleteFunc(slices.Concat(c.others(gossip.Dead), c.absentOwners()), func(node string) bool {
		return slices.Contains(alive, node) || slices.Contains(left, node) || retired(node)
	})
	slices.Sort(down)
	return alive, slices.Compact(down)
}

// retired returns a function that reports whether Kubernetes has deleted a node or no longer runs a daemon on it.
func (c *Member) retired() func(node string) bool {
	noDaemon := sync.OnceValue(c.nodesWithoutDaemon)
	return func(node string) bool { return c.kubernetes.RemovedNode(c.cfg.Node, node) || noDaemon()[node] != "" }
}

func (c *Member) nodesWithoutDaemon() map[string]string {
	return state.NodesWithoutDaemon(c.index.View())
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
	q := edgesRequest{Want: c.State.Request(node, gossip.Edges), Absent: c.absentOwners(), Report: report}
	r, err := c.calls.edges.Ask(ctx, node, q)
	if err != nil {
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
	err = c.observer.PullArchive(r.Archive, func(request []byte) ([]byte, error) { return c.calls.archive.Ask(ctx, node, request) })
	return r.Report, err
}

func (c *Member) onEdges(ctx context.Context, from string, q edgesRequest) (r edgesResponse, err error) {
	if q.Report {
		r.Report = c.observer.Report(ctx)
	}
	c.edges.publish(c.State, math.MaxInt)
	c.archiveAbsent(q.Absent)
	r.Version = c.State.Version(c.cfg.Node, gossip.Edges)
	r.Archive = c.observer.ArchiveSummary()
	r.Messages, err = c.State.Receive(from, q.Want)
	return r, err
}
