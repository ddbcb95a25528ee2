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

// Limits of the logged responses that have not been matched with a queued packet yet.
const (
	maxLoggedAnswers  = 4096
	maxLoggedBytes    = 2 << 20
	maxStreamMessages = 64 // messages of one DNS over TCP connection
	guardBuffer       = 2 << 20

	// logOnlySnapLen is the number of bytes copied from each packet if responses are only logged. That is the case for
	// most workloads, so the buffers should be small. guardHeaders is the room for the rest of a log message.
	logOnlySnapLen = 4096
	guardHeaders   = 4096
)

// guardAnswers buffers the DNS responses that the guards of one workload logged. A guard logs a packet before it enters
// the namespace, so a genuine packet is always in the log by the time it is queued.
//
// Root in the container can inject packets into the queue through a tunnel device, but not into this log.
type guardAnswers struct {
	sock      *netlink.Listener
	groups    []uint16
	buf       []byte          // buffer for one read
	dgrams    []guardDatagram // oldest first
	bytes     int             // total payload size of dgrams
	streams   dnspacket.Streams
	fragments dnspacket.Fragments
	waiting   map[netip.AddrPort][][]byte // complete messages that wait for their packet to be queued, by TCP connection
}

type guardDatagram struct {
	from    netip.AddrPort // the server's address and the client's port
	payload []byte

	checked bool // learnBypassed has examined the datagram
	learned bool // learnBypassed has learned its addresses
}

// openGuards binds the log groups of the guards, if every interface has a guard on the node. Otherwise responses
// that are not queued come from the log in the namespace.
func (a *Answers) openGuards() (err error) {
	var groups []uint16
	for _, ifc := range a.cfg.Interfaces {
		if ruleset.GuardedOnNode(ifc) {
			groups = append(groups, ruleset.AnswerGroup(ifc))
		}
	}
	if len(groups) > 0 && len(groups) == len(a.cfg.Interfaces) {
		a.guards, err = openLog(a.cfg.Node, a.cfg.LogOnly, groups...)
		return err
	}
	if a.inside, err = openLog(a.cfg.Namespace, true, ruleset.InsideGroup); !a.cfg.LogOnly {
		return nil // the queue works without it
	}
	return err
}

// openLog binds log groups in a namespace.
func openLog(namespace string, logOnly bool, groups ...uint16) (*guardAnswers, error) {
	sock, err := netlink.Listen(namespace, unix.NETLINK_NETFILTER, guardBuffer)
	if err != nil {
		return nil, err
	}
	snap := uint32(ruleset.AnswerSnapLen)
	if logOnly {
		snap = logOnlySnapLen
	}
	for _, group := range groups {
		if err := (nflog.Group{Number: group, Snap: snap, Messages: 1}).Take(sock); err != nil {
			err = fmt.Errorf("take NFLOG group %d in %s: %w; another program reads it", group, netns.Name(namespace), err)
			return nil, errors.Join(err, sock.Close())
		}
	}
	return &guardAnswers{sock: sock, groups: groups, buf: make([]byte, snap+guardHeaders), waiting: map[netip.AddrPort][][]byte{}}, nil
}

// messages removes and returns the DNS messages that a queued packet completes. seen is false if no guard logged the packet.
// A TCP segment that completes no message counts as seen if it is empty, or belongs to a stream that a guard logged.
func (g *guardAnswers) messages(p packet.Packet) (list [][]byte, seen bool) {
	g.drain()
	if p.Protocol != identity.TCP {
		return g.takeDatagram(p)
	}
	conn := dnspacket.Client(p)
	list, seen = g.waiting[conn]
	delete(g.waiting, conn)
	return list, seen || g.streams.Follows(p) || len(p.Payload) == 0
}

// takeDatagram removes the logged copy of a queued datagram, and returns its message unless it was already learned.
func (g *guardAnswers) takeDatagram(p packet.Packet) (list [][]byte, seen bool) {
	for i, d := range g.dgrams {
		if d.from != dnspacket.Client(p) || !bytes.Equal(d.payload, p.Payload) {
			continue
		}
		copy(g.dgrams[1:], g.dgrams[:i]) // responses are queued in the order of the log, so few precede it
		g.dgrams[0] = guardDatagram{}
		g.dgrams = g.dgrams[1:]
		g.bytes -= len(d.payload)
		if d.learned {
			return nil, true
		}
		return [][]byte{d.payload}, true
	}
	return nil, false
}

// all removes and returns all complete messages.
func (g *guardAnswers) all() (list [][]byte) {
	for _, d := range g.dgrams {
		if !d.learned {
			list = append(list, d.payload)
		}
	}
	for k, messages := range g.waiting {
		list = append(list, messages...)
		delete(g.waiting, k)
	}
	g.dgrams = nil
	g.bytes = 0
	return list
}

// drain reads everything that the guards have logged so far.
func (g *guardAnswers) drain() {
	for {
		b, err := g.sock.Poll(g.buf)
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // continue after a loss: the lost responses count as not logged
			return
		}
		g.batch(b)
	}
}

// batch buffers the responses in one read from the socket.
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

// keep buffers a logged packet, and discards the oldest messages beyond the limits.
func (g *guardAnswers) keep(p packet.Packet) {
	if p.Protocol == identity.TCP {
		conn := dnspacket.Client(p)
		completed := g.streams.Take(p)
		hasRoom := len(g.waiting) < dnspacket.Max || g.waiting[conn] != nil
		if len(completed) > 0 && hasRoom {
			list := append(g.waiting[conn], completed...)
			excess := max(0, len(list)-maxStreamMessages)
			g.waiting[conn] = list[excess:]
		}
		return
	}
	g.dgrams = append(g.dgrams, guardDatagram{from: dnspacket.Client(p), payload: bytes.Clone(p.Payload)})
	g.bytes += len(p.Payload)
	for len(g.dgrams) > maxLoggedAnswers || g.bytes > maxLoggedBytes {
		g.bytes -= len(g.dgrams[0].payload)
		g.dgrams[0].payload = nil // releases the message
		g.dgrams = g.dgrams[1:]
	}
}

func (g *guardAnswers) close() error { return g.sock.Close() }
