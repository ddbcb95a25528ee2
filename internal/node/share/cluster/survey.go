package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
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
// report has only the reason.
func (c *Member) Survey(ctx context.Context) map[string]observe.Report {
	if c == nil {
		return nil
	}
	var mu sync.Mutex
	alive, down := c.Peers()
	report := c.Reporter()
	reports := map[string]observe.Report{}
	fanout.Each(ctx, alive, func(ctx context.Context, node string) {
		r, err := report(ctx, node)
		if err != nil {
			r = gap(fmt.Sprintf("it did not report its connections (%s)", fanout.Missing(node, err).Reason))
		}
		mu.Lock()
		defer mu.Unlock()
		reports[node] = r
	})
	roster := sync.OnceValue(c.hub.Roster)
	for _, node := range down {
		reports[node] = gap("it is down, so its recent connections are unknown; " + roster().EndOfWait(node))
	}
	return reports
}

// Reporter returns a function that fetches the current edges and the report of one other node.
func (c *Member) Reporter() func(ctx context.Context, node string) (observe.Report, error) {
	absent := sync.OnceValue(c.absentOwners)
	return func(ctx context.Context, node string) (observe.Report, error) {
		return c.reports.Get(ctx, c.hub, node, func() (observe.Report, error) {
			return c.pullEdges(ctx, node, edgesRequest{Absent: absent(), Report: true})
		})
	}
}

// PublishedVersion returns the version of the workloads and alerts that this node has of another.
func (c *Member) PublishedVersion(node string) gossip.Version {
	return c.State.Version(node, gossip.Endpoints)
}

// AbsentNodes returns the nodes that are down but still belong to the cluster.
func (c *Member) AbsentNodes() []string {
	if c == nil {
		return nil
	}
	_, down := c.Peers()
	return down
}

func gap(text string) observe.Report { return observe.Report{Missing: text} }

// Peers returns the other members that are present, and those that are missing.
func (c *Member) Peers() (alive, down []string) {
	alive, down = c.Transport().Peers()
	return alive, slices.DeleteFunc(down, c.retired())
}

// retired returns a function that reports whether a node is [fanout.NodeRemoved].
func (c *Member) retired() func(node string) bool {
	roster := sync.OnceValue(c.hub.Roster)
	return func(node string) bool { return roster().Of(node) == fanout.NodeRemoved }
}

// Transport returns the membership as gossip alone knows it, from which the hub derives its [fanout.Roster].
func (c *Member) Transport() fanout.Transport { return transport{c} }

type transport struct{ *Member }

// Peers implements [fanout.Transport]. Nodes that left are neither alive nor down.
func (t transport) Peers() (alive, down []string) {
	if !t.isReady() {
		return nil, nil
	}
	listed := map[string]bool{t.cfg.Node: true}
	for _, m := range t.Members() {
		switch {
		case listed[m.Node]:
		case m.Status == gossip.Alive:
			alive = append(alive, m.Node)
		case m.Status == gossip.Dead:
			down = append(down, m.Node)
		}
		listed[m.Node] = true
	}
	down = append(down, slices.DeleteFunc(t.State.Owners(), func(node string) bool { return listed[node] })...)
	slices.Sort(down)
	return alive, down
}

// isReady reports whether this node has joined and can serve requests.
func (c *Member) isReady() bool {
	select {
	case <-c.ready:
		return true
	default:
		return false
	}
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
func (c *Member) pullEdges(ctx context.Context, node string, q edgesRequest) (observe.Report, error) {
	q.Want = c.State.Request(node, gossip.Edges)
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
	c.publishEdges()
	c.archiveAbsent(q.Absent)
	r.Version = c.State.Version(c.cfg.Node, gossip.Edges)
	r.Archive = c.observer.ArchiveSummary()
	r.Messages, err = c.State.Receive(from, q.Want)
	return r, err
}
