package flowlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Root in a container may write a rule of its own that logs to our group with our prefixes, and read
// ours, so that no secret in them would help. What it cannot do is write to our sets: the table is
// owned. Our rules put (peer, protocol, port) in a set in the same breath in which they log it, and
// there it stays for a minute. So a message is confirmed by its element: one that has none was not
// written by our rules. One that has teaches what a packet did that passed our rules, and no more.

// LogKey is the element under which our rules remember a packet that they logged. The zero value is
// for what needs no confirmation: it teaches nothing.
type LogKey struct {
	Peer     netip.Addr
	Dir      policy.Direction // as the hook saw it, whoever opened the connection
	denied   bool             // in the denied set, else the seen one
	protocol uint8
	part     uint16 // see SeenSet
}

// key is where a packet with this origin must be remembered. What is not whole teaches nothing, and
// its key cannot be told for sure.
func (o decodeOrigin) key(p *packet.Packet) LogKey {
	if o.sensor == flow.AtGuard || !p.Whole {
		return LogKey{}
	}
	k := LogKey{Peer: p.Dst, Dir: o.direction, denied: o.verdict != policy.Allow, protocol: uint8(p.Protocol), part: p.Third}
	if o.direction == policy.Ingress {
		k.Peer = p.Src
	}
	return k
}

func (k LogKey) Set() string {
	family := 4
	if k.Peer.Is6() {
		family = 6
	}
	if k.denied {
		return nftnames.DeniedSet(k.Dir, family)
	}
	return nftnames.SeenSet(k.Dir, family)
}

// confirmer asks a namespace's sets for elements. It is for one goroutine.
type confirmer struct {
	sock    *nft.Socket
	request nft.Attrs
	table   atomic.Pointer[string] // where our sets are; nil: TableName
}

// openConfirmer opens one in the namespace at path; close it.
func openConfirmer(path string) (*confirmer, error) {
	ns, err := netns.Open(path)
	if err != nil {
		return nil, err
	}
	sock, err := nft.OpenSocket(ns, path)
	return &confirmer{sock: sock}, errors.Join(err, ns.Close())
}

// UseTable says in which table the sets are: somebody may hold the one of our name, and could put into
// it what he likes. It may be called from any goroutine.
func UseTable(r *Reader, table string) {
	if r != nil && r.confirm != nil {
		r.confirm.table.Store(&table)
	}
}

func (c *confirmer) close() error {
	if c == nil {
		return nil
	}
	return c.sock.Close()
}

// confirm marks those of the entries whose element is in its set. All are asked for with one send,
// whose answers are there when it returns.
//
// Errors: the answers were lost, or the kernel does not answer; then nothing is marked.
// Source: nf_tables_getsetelem in net/netfilter/nf_tables_api.c.
func (c *confirmer) confirm(entries []logEntry) error {
	c.request = c.request[:0]
	first := c.sock.Seq + 1
	asked := 0
	for i := range entries {
		c.sock.Seq++
		if entries[i].key.Peer.IsValid() {
			c.ask(entries[i].key)
			asked++
		}
	}
	if asked == 0 {
		return nil
	}
	c.sock.Drain()
	if err := c.sock.Send(c.request); err != nil {
		return fmt.Errorf("%s: ask for seen peers: %w", c.sock.Where, err)
	}
	answered := 0
	err := c.sock.Receive(func(m netlink.Message) bool {
		i := int(m.Seq - first)
		if i < 0 || i >= len(entries) {
			return true
		}
		switch m.Kind {
		case unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWSETELEM:
			entries[i].confirmed = true
			answered++
		case unix.NLMSG_ERROR: // no such element, or set
			answered++
		}
		return true
	})
	if err == nil && answered < asked {
		err = fmt.Errorf("%s: ask for seen peers: %w", c.sock.Where, nft.ErrAgain)
	}
	return err
}

// ask appends the request for one element.
func (c *confirmer) ask(k LogKey) {
	at, table := len(c.request), nftnames.TableName
	if other := c.table.Load(); other != nil {
		table = *other
	}
	c.request = nft.AppendHeader(c.request, unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETSETELEM, unix.NLM_F_REQUEST, uint8(nft.FamilyINet))
	c.request.Name(unix.NFTA_SET_ELEM_LIST_TABLE, table)
	c.request.Name(unix.NFTA_SET_ELEM_LIST_SET, k.Set())
	c.request.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() {
		c.request.Nest(unix.NFTA_LIST_ELEM, func() {
			c.request.Nest(unix.NFTA_SET_ELEM_KEY, func() {
				var b [24]byte
				n := copy(b[:], k.Peer.AsSlice())
				b[n] = k.protocol
				binary.BigEndian.PutUint16(b[n+4:], k.part)
				c.request.Bytes(unix.NFTA_DATA_VALUE, b[:n+8])
			})
		})
	})
	binary.NativeEndian.PutUint32(c.request[at:], uint32(len(c.request)-at))
	binary.NativeEndian.PutUint32(c.request[at+8:], c.sock.Seq)
}
