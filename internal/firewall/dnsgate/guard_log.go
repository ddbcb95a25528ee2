package dnsgate

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Bounds of what guards told that nobody has asked for yet.
const (
	guardAnswersKept  = 4096
	guardAnswersBytes = 2 << 20
	guardStreamsKept  = 64 // messages of one DNS over TCP connection
	guardBuffer       = 2 << 20

	// hearSnapLen is how much of a packet is read where nothing waits for it: many workloads are only
	// heard, so that their buffers should be small. guardHeaders is what else a message holds.
	hearSnapLen  = 4096
	guardHeaders = 4096
)

// guardAnswers is what the guards of one workload logged of DNS answers on their way in. A guard logs a
// packet before the namespace has it, so that it is there by the time the same packet waits in the
// queue: nothing ever waits here.
//
// Who can inject packets inside of the namespace (root there, through a tunnel device) can put anything
// in the queue, and nothing here.
type guardAnswers struct {
	sock      *netlink.Listener
	buf       []byte          // of one read
	dgrams    []guardDatagram // oldest first
	bytes     int             // of their payloads
	streams   dnspacket.Streams
	fragments dnspacket.Fragments
	waiting   map[netip.AddrPort][][]byte // whole messages of connections, until the queue asks
}

type guardDatagram struct {
	from    netip.AddrPort // see [dnspacket.Client]
	payload []byte

	checked, learned bool // by learnBypassed
}

// openGuards takes the groups to which the guards log, where all interfaces have one.
func (a *Answers) openGuards() error {
	for _, ifc := range a.cfg.Interfaces {
		if !ruleset.GuardedOnNode(ifc) {
			return nil
		}
	}
	if len(a.cfg.Interfaces) == 0 {
		return nil
	}
	sock, err := netlink.Listen(a.cfg.Node, unix.NETLINK_NETFILTER, guardBuffer)
	if err != nil {
		return err
	}
	snap := uint32(ruleset.AnswerSnapLen)
	if a.cfg.LogOnly {
		snap = hearSnapLen
	}
	a.guards = &guardAnswers{sock: sock, buf: make([]byte, snap+guardHeaders), waiting: map[netip.AddrPort][][]byte{}}
	for _, ifc := range a.cfg.Interfaces {
		group := ruleset.AnswerGroup(ifc)
		if err := (nflog.Group{Number: group, Snap: snap, Messages: 1}).Take(sock); err != nil {
			return fmt.Errorf("take NFLOG group %d in %s, of interface %s: %w; another program reads it", group, netns.Name(a.cfg.Node), ifc.Host, err)
		}
	}
	return nil
}

// messages are the DNS messages that are whole with a packet that waits in the queue. seen is false
// where no guard knows of it.
func (g *guardAnswers) messages(p packet.Packet) (list [][]byte, seen bool) {
	g.drain()
	if p.Protocol != identity.TCP {
		for i, d := range g.dgrams {
			if d.from == dnspacket.Client(p) && bytes.Equal(d.payload, p.Payload) {
				g.dgrams = append(g.dgrams[:i], g.dgrams[i+1:]...)
				g.bytes -= len(d.payload)
				if d.learned {
					return nil, true
				}
				return [][]byte{d.payload}, true
			}
		}
		return nil, false
	}
	k := dnspacket.Client(p)
	list, seen = g.waiting[k]
	delete(g.waiting, k)
	return list, seen || g.streams.Follows(p) || len(p.Payload) == 0
}

// all are the messages that are whole, whoever they are for.
func (g *guardAnswers) all() (list [][]byte) {
	for _, d := range g.dgrams {
		list = append(list, d.payload)
	}
	for k, messages := range g.waiting {
		list = append(list, messages...)
		delete(g.waiting, k)
	}
	g.dgrams, g.bytes = nil, 0
	return list
}

// drain reads all that the guards have logged until now.
func (g *guardAnswers) drain() {
	for {
		b, err := g.sock.Poll(g.buf)
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // lost ones are never seen
			return
		}
		g.batch(b)
	}
}

func (g *guardAnswers) batch(b []byte) {
	for m := range netlink.Messages(b) {
		if m.Kind != nflog.PacketKind {
			continue
		}
		l, ok := nflog.Parse(m.Body)
		if !ok || string(l.Prefix) != ruleset.PrefixAnswer {
			continue
		}
		if p, ok, _ := g.fragments.Read(l.Payload, time.Now()); ok {
			g.keep(p)
		}
	}
}

func (g *guardAnswers) keep(p packet.Packet) {
	if p.Protocol == identity.TCP {
		k := dnspacket.Client(p)
		if list := g.streams.Take(p); len(list) > 0 && (len(g.waiting) < dnspacket.Max || g.waiting[k] != nil) {
			g.waiting[k] = append(g.waiting[k], list...)
			g.waiting[k] = g.waiting[k][max(0, len(g.waiting[k])-guardStreamsKept):]
		}
		return
	}
	g.dgrams = append(g.dgrams, guardDatagram{from: dnspacket.Client(p), payload: bytes.Clone(p.Payload)})
	g.bytes += len(p.Payload)
	for len(g.dgrams) > guardAnswersKept || g.bytes > guardAnswersBytes {
		g.bytes -= len(g.dgrams[0].payload)
		g.dgrams[0].payload = nil
		g.dgrams = g.dgrams[1:]
	}
}

func (g *guardAnswers) close() error { return g.sock.Close() }
