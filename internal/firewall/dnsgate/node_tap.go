package dnsgate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// tapRetention is how long a response to the node can be matched with its copy in a workload.
const tapRetention = 10 * time.Second

// tap records the DNS responses that one resolver sends to programs of the node. Its raw sockets receive a packet before
// the program does, so a response is always recorded by the time it is forwarded to a workload.
type tap struct {
	key     tapKey
	users   int // the number of callers of openTap that have not released it; protected by the mutex of taps
	conns   []*net.IPConn
	raw     []syscall.RawConn // in the order of tapProtocols
	reading sync.WaitGroup

	mu      sync.Mutex
	buf     []byte
	streams dnspacket.Streams
	kept    []tapped // oldest first
	bytes   int      // total size of kept
}

type tapKey struct {
	node     string // path of the namespace
	resolver netip.Addr
}

type tapped struct {
	at      time.Time
	message []byte
}

var tapProtocols = []identity.Protocol{identity.UDP, identity.TCP}

// taps has the open taps. All workloads with the same resolver share one.
var taps = struct {
	sync.Mutex
	open map[tapKey]*tap
}{open: map[tapKey]*tap{}}

// openTap returns the tap of a resolver. The caller must release it.
func openTap(key tapKey) (*tap, error) {
	taps.Lock()
	defer taps.Unlock()
	t := taps.open[key]
	if t == nil {
		t = &tap{key: key, buf: make([]byte, answerBytes)}
		if err := t.start(); err != nil {
			return nil, errors.Join(fmt.Errorf("read the responses of %s on the node: %w", key.resolver, err), t.close())
		}
		taps.open[key] = t
	}
	t.users++
	return t, nil
}

func (t *tap) release() error {
	taps.Lock()
	defer taps.Unlock()
	t.users--
	if t.users > 0 {
		return nil
	}
	delete(taps.open, t.key)
	return t.close()
}

func (t *tap) close() (err error) {
	for _, c := range t.conns {
		err = errors.Join(err, c.Close())
	}
	t.reading.Wait()
	return err
}

// start opens the sockets and reads them until they are closed.
func (t *tap) start() error {
	namespace := cmp.Or(t.key.node, netns.OwnPath)
	for _, protocol := range tapProtocols {
		if err := netns.Enter(namespace, func() error { return t.listen(protocol) }); err != nil {
			return err
		}
	}
	for i, raw := range t.raw {
		t.reading.Go(func() {
			_ = raw.Read(func(fd uintptr) bool {
				t.drain(int(fd), tapProtocols[i])
				return false // wait for the next packet
			})
		})
	}
	return nil
}

func (t *tap) listen(protocol identity.Protocol) error {
	family := "ip4"
	if t.key.resolver.Is6() {
		family = "ip6"
	}
	conn, err := net.ListenIP(fmt.Sprintf("%s:%d", family, uint8(protocol)), nil)
	if err != nil {
		return err
	}
	t.conns = append(t.conns, conn)
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	t.raw = append(t.raw, raw)
	filter := responsesFrom(t.key.resolver)
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	controlErr := raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, guardBuffer) // the default size also works
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, program)
	})
	return errors.Join(controlErr, err)
}

// responsesFrom returns a socket filter for packets from port 53 of a resolver. On a raw socket, an IPv4 packet begins with
// the IP header, but an IPv6 packet begins with the transport header.
func responsesFrom(resolver netip.Addr) (out []unix.SockFilter) {
	const networkHeader = 1<<32 - 0x100000           // SKF_NET_OFF: loads from this offset on are relative to the IP header
	source := uint32(12)                             // the offset of the source address in the IP header
	program := []bpf.Instruction{bpf.LoadMemShift{}} // sets register X to the offset of the transport header
	if resolver.Is6() {
		source = 8
		program = []bpf.Instruction{bpf.LoadConstant{Dst: bpf.RegX}}
	}
	// require appends instructions that drop the packet unless load yields value.
	require := func(load bpf.Instruction, value uint32) {
		program = append(program, load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, bpf.RetConstant{})
	}
	require(bpf.LoadIndirect{Size: 2}, 53)
	for word := range slices.Chunk(resolver.AsSlice(), 4) {
		require(bpf.LoadAbsolute{Off: networkHeader + source, Size: 4}, binary.BigEndian.Uint32(word))
		source += 4
	}
	assembled, _ := bpf.Assemble(append(program, bpf.RetConstant{Val: answerBytes})) // the instructions are valid
	for _, i := range assembled {
		out = append(out, unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K})
	}
	return out
}

// drain records the packets that a socket has received.
func (t *tap) drain(fd int, protocol identity.Protocol) {
	for t.readOne(fd, protocol) {
	}
}

// readOne records one packet. It returns false if the socket has none.
func (t *tap) readOne(fd int, protocol identity.Protocol) bool {
	const ipv6Header = 40
	t.mu.Lock()
	defer t.mu.Unlock()
	n, from, err := unix.Recvfrom(fd, t.buf[ipv6Header:], unix.MSG_DONTWAIT)
	if err != nil {
		return false
	}
	b := t.buf[ipv6Header:][:n]
	if from, ok := from.(*unix.SockaddrInet6); ok {
		// The kernel strips the IPv6 header. Rebuild the fields that ReadIP needs in the room before the payload.
		b = t.buf[:ipv6Header+n]
		b[0] = 6 << 4             // version
		b[6] = byte(protocol)     // next header
		copy(b[8:], from.Addr[:]) // source address
	}
	switch p := packet.ReadIP(b); {
	case p.Src != t.key.resolver || p.SrcPort != 53: // it arrived before the filter was attached
	case p.Protocol == identity.TCP:
		t.keepLocked(t.streams.Take(p)...)
	default:
		t.keepLocked(p.Payload)
	}
	return true
}

// keepLocked records messages, and discards the oldest ones that have expired or exceed the limits.
func (t *tap) keepLocked(messages ...[]byte) {
	now := time.Now()
	for _, m := range messages {
		t.kept = append(t.kept, tapped{now, bytes.Clone(m)})
		t.bytes += len(m)
	}
	for len(t.kept) > 0 {
		oldest := t.kept[0]
		overLimit := len(t.kept) > maxLoggedAnswers || t.bytes > maxLoggedBytes
		if !overLimit && now.Sub(oldest.at) <= tapRetention {
			return
		}
		t.bytes -= len(oldest.message)
		t.kept[0] = tapped{} // releases the message
		t.kept = t.kept[1:]
	}
}

// originals returns the recent responses that have the ID and the name of a forwarded one, oldest first.
func (t *tap) originals(forwarded []byte) (out [][]byte) {
	name, ok := flow.Asked(forwarded)
	if !ok {
		return nil
	}
	for i, raw := range t.raw {
		_ = raw.Control(func(fd uintptr) { t.drain(int(fd), tapProtocols[i]) }) // a closed socket has nothing to add
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.keepLocked() // discards the expired messages
	id := forwarded[:2]
	for _, k := range t.kept {
		if bytes.HasPrefix(k.message, id) {
			if queried, _ := flow.Asked(k.message); queried == name {
				out = append(out, k.message)
			}
		}
	}
	return out
}
