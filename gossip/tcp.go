package gossip

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// Broadcasts and probes use UDP. If a firewall blocks UDP, memberlist keeps the members alive over TCP, but changes
// would arrive only with its infrequent state exchange.

// udpSilence is how long UDP probes must go unanswered before UDP is considered blocked. A node probes once a second.
const udpSilence = 8 * time.Second

// probes records when UDP last worked. It implements [memberlist.PingDelegate].
type probes struct{ answered atomic.Pointer[time.Time] }

func (p *probes) AckPayload() []byte { return nil }

func (p *probes) NotifyPingComplete(*memberlist.Node, time.Duration, []byte) { p.reset() }

func (p *probes) reset() {
	now := time.Now()
	p.answered.Store(&now)
}

// UDPBlocked reports whether other members have responded only over TCP for some time.
func (g *Cluster) UDPBlocked() bool {
	last := g.probes.answered.Load()
	if last == nil || time.Since(*last) < udpSilence {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	// Probes also go unanswered if the other members are down. UDP therefore counts as blocked only if some member has sent
	// a message well after the last answered probe.
	maxAge := time.Since(*last) - udpSilence/2
	for name, info := range g.nodes {
		if name != g.config.Node && info.status == Alive && g.config.Now().Sub(info.lastMessage) < maxAge {
			return true
		}
	}
	return false
}

// Push delivers records that this node has written to a member over TCP, ahead of their broadcast.
func (g *Cluster) Push(ctx context.Context, node string, list []Record) error {
	to := g.member(node)
	members := g.list.Load()
	if to == nil || members == nil {
		return fmt.Errorf("gossip: push to node %q: %w", node, ErrUnreachable)
	}
	sent := make(chan error, 1)
	go func() { // SendReliable takes no context; it ends with memberlist's TCP timeout
		defer close(sent)
		for _, message := range g.State.pushMessages(list, g.readsBundles(node)) {
			if err := members.SendReliable(to, g.frame(message)); err != nil {
				sent <- fmt.Errorf("gossip: push to node %q: %w: %w", node, ErrUnreachable, err)
				return
			}
		}
	}()
	select {
	case err := <-sent:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// pushMessages returns the messages of [Cluster.Push]. A node that reads bundles gets an offer, because it may also lack
// earlier changes.
func (s *State) pushMessages(list []Record, readsBundles bool) (out [][]byte) {
	direct := list
	if readsBundles {
		direct = s.urgentOf(list)
	}
	for batch := range slices.Chunk(direct, pushBatch) {
		out = append(out, encode(msgRecords, &records{List: batch}))
	}
	if len(direct) < len(list) {
		out = append(out, s.offerOf(list))
	}
	return out
}

// pushBatch limits the records of one message.
const pushBatch = 4096

// sendSummary starts a comparison with a member. It normally uses UDP, but uses TCP if no probe was answered recently.
func (g *Cluster) sendSummary(node *memberlist.Node) {
	if last := g.probes.answered.Load(); last != nil && time.Since(*last) > udpSilence/2 {
		g.reply(node.Name, g.State.Summary())
		return
	}
	if err := g.list.Load().SendBestEffort(node, g.frame(g.State.Summary())); err != nil {
		g.log.Debug("a summary was not sent", "node", node.Name, "err", err)
	}
}
