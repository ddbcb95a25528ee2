package watch

import (
	"encoding/binary"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// sizeofTcMsg is the size of struct tcmsg (uapi/linux/rtnetlink.h).
const sizeofTcMsg = 20

type qdisc struct {
	link   int32
	handle uint32
	kind   string
}

// traffic reads struct tcmsg and its attributes, which describe a qdisc or a filter. These changes matter because on
// egress, the filters of a clsact qdisc run after Bulkhead's chain and can still alter or redirect a frame.
func (p *Snapshot) traffic(message uint16, body []byte) (Change, bool) {
	const tcaKind = 1
	q := qdisc{link: int32(binary.NativeEndian.Uint32(body[4:])), handle: binary.NativeEndian.Uint32(body[8:])}
	q.kind = netlink.Text(nft.Find(body[sizeofTcMsg:], tcaKind))
	if message == unix.RTM_NEWTFILTER {
		return Detail{Action: FilterAdded, Name: q.kind, Link: p.name(q.link)}.change(Traffic, q.link), true
	}
	if message == unix.RTM_DELQDISC {
		delete(p.qdiscs, q)
		return Change{}, false
	}
	if _, known := p.qdiscs[q]; known {
		return Change{}, false
	}
	if len(p.qdiscs) < maxQdiscs {
		p.qdiscs[q] = struct{}{}
	}
	if q.handle == 0 {
		return Change{}, false // the default qdisc of the interface
	}
	return Detail{Action: QdiscAdded, Name: q.kind, Link: p.name(q.link)}.change(Traffic, q.link), true
}
