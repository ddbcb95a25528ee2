package crowd

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// protocol is the version of gossip that the members announce.
const protocol = 2

// stateDead is memberlist's state of a dead node.
const stateDead = 2

type ping struct{ SeqNo uint32 }

type pushPullHeader struct{ Nodes, UserStateLen int }

type nodeState struct {
	Name        string
	Addr, Meta  []byte
	Port        uint16
	Incarnation uint32
	State       int
	Vsn         []uint8
}

// Serve answers the daemon on all addresses of the network namespace. The daemon must use another port.
func (c *Crowd) Serve(daemon netip.AddrPort, clusterName string, key []byte) {
	c.daemon, c.label = daemon, []byte(clusterName)
	c.aead = must(cipher.NewGCMWithRandomNonce(must(aes.NewCipher(key))))
	c.udp = must(net.ListenUDP("udp4", &net.UDPAddr{Port: Port}))
	listener := must(net.ListenTCP("tcp4", &net.TCPAddr{Port: Port}))
	go func() {
		for buffer := make([]byte, 1<<16); ; {
			c.onPacket(c.readPacket(buffer))
		}
	}()
	go func() {
		for {
			go c.onStream(must(listener.Accept()))
		}
	}()
	go func() {
		for range time.Tick(gossip.Exchange) {
			c.sendPacket(append([]byte{userMsg}, c.anyMember().frame(c.shared.Summary())...))
		}
	}()
}

// Kill makes a member stop answering, and notifies the daemon over UDP. It may be repeated.
func (c *Crowd) Kill(number int) {
	c.members[number].dead.Store(true)
	c.sendPacket(pack(deadMsg, map[string]any{"Incarnation": 1, "Node": NodeName(number), "From": c.anyMember().name}))
}

func (c *Crowd) anyMember() *member {
	for {
		if m := c.members[rand.N(len(c.members))]; !m.dead.Load() {
			return m
		}
	}
}

func (c *Crowd) onPacket(p []byte) {
	switch p[0] {
	case checksumMsg:
		c.onPacket(p[5:])
	case compoundMsg:
		count := int(p[1])
		lengths, rest := p[2:], p[2+2*count:]
		for i := range count {
			length := binary.BigEndian.Uint16(lengths[2*i:])
			c.onPacket(rest[:length])
			rest = rest[length:]
		}
	case pingMsg:
		c.sendPacket(ackOf(p))
	case userMsg:
		go c.receive(c.anyMember(), p[1:])
	}
}

func ackOf(message []byte) []byte {
	var p ping
	unpack(message[1:], &p)
	return pack(ackMsg, p)
}

func (c *Crowd) onStream(conn net.Conn) {
	defer conn.Close()
	m := c.byAddr[conn.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()]
	message, err := c.readStream(conn)
	if err != nil || m == nil || m.dead.Load() {
		return
	}
	switch message[0] {
	case pingMsg:
		c.writeStream(conn, nil, ackOf(message))
	case pushPullMsg:
		c.pinDaemon(message)
		c.writeStream(conn, nil, c.membership(m))
	case userMsg:
		c.receive(m, unpack(message[1:], &struct{ UserMsgLen int }{}))
	}
}

// pinDaemon finds the daemon's key in its list of members.
func (c *Crowd) pinDaemon(message []byte) {
	var header pushPullHeader
	rest := unpack(message[1:], &header)
	for range header.Nodes {
		var n nodeState
		if rest = unpack(rest, &n); n.Port == c.daemon.Port() {
			var signed [][]byte
			var meta map[int]any
			check(cbor.Unmarshal(n.Meta, &signed))
			check(cbor.Unmarshal(signed[0], &meta))
			check(c.shared.Pin(n.Name, meta[1].([]byte)))
		}
	}
}

// membership returns the list of members, as one of them sends it.
func (c *Crowd) membership(from *member) []byte {
	summary := from.frame(c.shared.Summary())
	values := []any{pushPullHeader{len(c.members), len(summary)}}
	for _, m := range c.members {
		n := nodeState{Name: m.name, Addr: NodeAddr(m.number).AsSlice(), Port: Port, Meta: m.meta, Incarnation: 1}
		n.Vsn = []uint8{1, 5, 2, 1, protocol, 1} // the lowest, highest and current version of memberlist, and of gossip
		if m.dead.Load() {
			n.State = stateDead
		}
		values = append(values, n)
	}
	return append(pack(pushPullMsg, values...), summary...)
}
