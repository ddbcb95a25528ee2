package gossip

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// Status is the liveness of a member.
type Status string

const (
	Alive Status = "alive"
	Dead  Status = "dead" // it does not respond; its endpoints are kept for a while
	Left  Status = "left" // it announced its departure
)

// Member describes a node of the cluster.
type Member struct {
	Node    string         `json:"node"`
	Address netip.AddrPort `json:"address"`
	Status  Status         `json:"status"`
	Since   time.Time      `json:"since"` // when the status last changed
	Heard   time.Time      `json:"heard"` // when its last message arrived, or zero
	Program string         `json:"program"`
	State   Version        `json:"state"`    // the version of this node's copy of its endpoints
	Speaks  int            `json:"protocol"` // the highest protocol version that it reads; 0 if unknown
	Trust   string         `json:"trust"`    // its [Config].Trust, in hex
}

type memberInfo struct {
	node        *memberlist.Node
	status      Status
	since       time.Time
	lastMessage time.Time
	meta        []byte         // the last verified metadata
	announced   netip.AddrPort // another address at which it was announced; see [clash]

	// These are decoded from node when it changes, because every query lists the members.
	program, trust string
	speaks         int
}

// address returns the zero value for a node that is known only from the stored state.
func (info *memberInfo) address() netip.AddrPort { return addressOf(info.node) }

func addressOf(n *memberlist.Node) netip.AddrPort {
	a, _ := netip.AddrFromSlice(n.Addr)
	return netip.AddrPortFrom(a.Unmap(), n.Port)
}

// maxNodes limits the known nodes, including dead ones.
const maxNodes = 20_000

// Members lists the current and recent members, including this node, sorted by name.
func (g *Cluster) Members() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make([]Member, 0, len(g.nodes))
	for name, info := range g.nodes {
		m := Member{
			Node:    name,
			Address: info.address(),
			Status:  info.status,
			Since:   info.since,
			Heard:   info.lastMessage,
			State:   g.State.Version(name, Endpoints),
			Program: info.program,
			Trust:   info.trust,
			Speaks:  info.speaks,
		}
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Compare(a.Node, b.Node) })
	return out
}

// copyMembers returns the current and recent members, for a caller that must not hold the lock while it examines them.
func (g *Cluster) copyMembers() (out []memberInfo) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, info := range g.nodes {
		out = append(out, *info)
	}
	return out
}

// NotifyJoin is called by memberlist.
func (g *Cluster) NotifyJoin(n *memberlist.Node) { g.setStatus(n, Alive) }

// NotifyUpdate is called by memberlist.
func (g *Cluster) NotifyUpdate(n *memberlist.Node) { g.setStatus(n, Alive) }

// NotifyLeave is called by memberlist when a node leaves or dies.
func (g *Cluster) NotifyLeave(n *memberlist.Node) {
	g.ticks.wake() // memberlist broadcasts it
	// memberlist does not distinguish leaving from dying, so the member's metadata decides. If this node has seen a later
	// version of the member's endpoints than the metadata names, the metadata is a replay of an earlier departure.
	m, err := readMeta(n.Meta)
	if err == nil && m.Leaving && !m.Last.Before(g.State.Version(n.Name, Endpoints)) {
		g.setStatus(n, Left)
		g.State.Forget(n.Name)
		return
	}
	g.setStatus(n, Dead)
}

func (g *Cluster) setStatus(n *memberlist.Node, s Status) {
	g.mu.Lock()
	defer g.mu.Unlock()
	copied := *n
	info := g.nodes[n.Name]
	if info == nil {
		info = &memberInfo{}
		g.nodes[n.Name] = info
	}
	g.count(n.Name, info, -1) // the node is counted again below, with its new status and protocol
	if s == Alive && n.Name != g.config.Node {
		info.meta = copied.Meta
	}
	if info.status != s {
		if s == Alive && g.alive.Load() <= 1 { // this is the first other member, so no probe could have succeeded yet
			g.probes.reset()
		}
		if s == Dead {
			signal(g.memberDied)
		} else {
			info.announced = netip.AddrPort{}
		}
		info.status = s
		info.since = g.config.Now()
		g.log.Info("member", "node", n.Name, "is", s, "address", n.Address())
	}
	info.node = &copied
	info.program, info.trust, info.speaks = "", "", 0
	if metadata, err := readMeta(copied.Meta); err == nil {
		info.program, info.trust, info.speaks = metadata.Version, hex.EncodeToString(metadata.Trust), int(copied.DMax)
	}
	g.count(n.Name, info, 1)
	g.publishCounts()
}

// noteMessage records that a message of a node has arrived.
func (g *Cluster) noteMessage(node string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if info := g.nodes[node]; info != nil {
		info.lastMessage = g.config.Now()
	}
}

// reap removes expired deletions, and nodes that have been gone for too long.
func (g *Cluster) reap() {
	g.State.Expire()
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, info := range g.nodes {
		gone := g.config.Now().Sub(info.since)
		leftLongAgo := info.status == Left && gone > time.Minute
		diedLongAgo := info.status == Dead && gone > deadForgotten
		if leftLongAgo || diedLongAgo {
			delete(g.nodes, name)
			g.State.Forget(name)
		}
	}
}

// member returns a live member, or nil.
func (g *Cluster) member(node string) *memberlist.Node {
	g.mu.Lock()
	defer g.mu.Unlock()
	if info := g.nodes[node]; info != nil && info.status == Alive {
		return info.node
	}
	return nil
}

// randomMember returns a random other live member, or nil.
func (g *Cluster) randomMember() *memberlist.Node {
	g.mu.Lock()
	defer g.mu.Unlock()
	var chosen *memberlist.Node
	n := 0
	for name, info := range g.nodes {
		if name != g.config.Node && info.status == Alive {
			n++
			if rand.IntN(n) == 0 { // reservoir sampling
				chosen = info.node
			}
		}
	}
	return chosen
}

// count adds a live node to the counts by protocol version, or subtracts it.
func (g *Cluster) count(name string, info *memberInfo, delta int) {
	if name == g.config.Node || info.status != Alive {
		return
	}
	version := info.node.DMax
	g.liveByProtocol[version] += delta
	if g.liveByProtocol[version] == 0 {
		delete(g.liveByProtocol, version)
	}
}

// publishCounts updates the number of live members and their common protocol version.
func (g *Cluster) publishCounts() {
	n := 1 // this node
	commonVersion := g.config.protocol
	for version, nodes := range g.liveByProtocol {
		n += nodes
		commonVersion = min(commonVersion, version)
	}
	g.alive.Store(int64(n))
	if was := g.commonProtocol.Swap(int32(commonVersion)); was != int32(commonVersion) {
		g.log.Info("protocol of the cluster", "version", commonVersion, "before", was)
	}
}

// addRestoredMembers marks the owners of restored states as dead until they respond, so that their state expires like that of any
// dead node.
func (g *Cluster) addRestoredMembers() {
	for _, name := range g.State.Owners() {
		if name != g.config.Node {
			g.nodes[name] = &memberInfo{node: &memberlist.Node{Name: name}, status: Dead, since: g.config.Now()}
		}
	}
}

// knowsMeta reports whether the metadata of a member was verified before.
func (g *Cluster) knowsMeta(node string, b []byte) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	info := g.nodes[node]
	return info != nil && len(info.meta) > 0 && bytes.Equal(info.meta, b)
}

// makeRoom makes room for one more node by removing the one that has been gone longest. It fails if all are alive.
func (g *Cluster) makeRoom(node string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.nodes[node] != nil || len(g.nodes) < maxNodes {
		return nil
	}
	longest := ""
	for name, info := range g.nodes {
		if info.status == Alive {
			continue
		}
		if longest == "" || info.since.Before(g.nodes[longest].since) {
			longest = name
		}
	}
	if longest == "" {
		return fmt.Errorf("%d living members: %w", len(g.nodes), errFull)
	}
	delete(g.nodes, longest)
	g.State.Forget(longest)
	return nil
}
