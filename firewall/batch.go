package firewall

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// batch is one transaction: messages that the kernel carries out together, or none of them.
type batch struct {
	buf    attrs
	labels []any    // what each message is, as a text or a [fmt.Stringer]: only errors need it
	tables []Change // that create, take over or delete a table
	compat bool     // write rules in the form for older kernels

	destroys bool // delete elements that end by themselves whether they are there or not
	resizes  bool // the bound of a set can be changed
	ended    bool
	writes   bool // it changes something for certain
}

func newBatch() *batch {
	b := &batch{buf: make(attrs, 0, 512), labels: make([]any, 0, 8)} // room for a few elements
	b.begin()
	return b
}

func (b *batch) begin() {
	b.message(unix.NFNL_MSG_BATCH_BEGIN, 0, 0, "begin", func(a *attrs) { a.u32(batchGeneration, 0) })
}

// keptRoom bounds what a batch keeps for the next one.
const keptRoom = 2048

// empty makes a new batch of one that was carried out, and keeps nothing but its room.
func (b *batch) empty() {
	clear(b.labels)
	b.tables = nil
	b.buf, b.labels, b.ended, b.writes = b.buf[:0], b.labels[:0], false, false
	if cap(b.buf) > keptRoom {
		b.buf, b.labels = nil, nil
	}
	b.begin()
}

// batchGeneration is NFNL_BATCH_GENID: the kernel refuses the batch with ERESTART where its latest transaction has
// another number. Zero: it does not look.
const (
	batchGeneration = 1
	beginSize       = headerSize + genSize + 8
)

// after has the batch carried out only if nothing was written since the transaction of that number.
func (b *batch) after(generation uint32) {
	binary.BigEndian.PutUint32(b.buf[beginSize-4:], generation)
}

// add appends a message of the nf_tables subsystem.
func (b *batch) add(kind int, flags uint16, family Family, label any, fill func(*attrs)) {
	b.message(unix.NFNL_SUBSYS_NFTABLES<<8|uint16(kind), flags, family, label, fill)
}

func (b *batch) message(kind, flags uint16, family Family, label any, fill func(*attrs)) {
	at := len(b.buf)
	b.buf = appendHeader(b.buf, kind, flags|unix.NLM_F_REQUEST, uint8(family))
	if fill != nil {
		fill(&b.buf)
	}
	binary.NativeEndian.PutUint32(b.buf[at:], uint32(len(b.buf)-at))
	b.labels = append(b.labels, label)
}

// appendHeader writes struct nlmsghdr and struct nfgenmsg; length and sequence are filled in later.
func appendHeader(b []byte, kind, flags uint16, family uint8) []byte {
	b = binary.NativeEndian.AppendUint32(b, 0)
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = binary.NativeEndian.AppendUint16(b, flags)
	b = binary.NativeEndian.AppendUint32(b, 0)
	b = binary.NativeEndian.AppendUint32(b, 0)
	resource := uint16(0)
	if kind == unix.NFNL_MSG_BATCH_BEGIN || kind == unix.NFNL_MSG_BATCH_END {
		resource = unix.NFNL_SUBSYS_NFTABLES
	}
	b = append(b, family, 0)
	return binary.BigEndian.AppendUint16(b, resource)
}

const (
	headerSize = unix.SizeofNlMsghdr
	genSize    = 4 // struct nfgenmsg: family, version, and two bytes whose meaning is the subsystem's
)

// finish ends the batch, numbers its messages, and asks for an answer to the last one that counts,
// whose place it returns.
func (b *batch) finish(seq uint32) uint32 {
	if !b.ended {
		b.message(unix.NFNL_MSG_BATCH_END, 0, 0, "end", nil)
		b.ended = true
	}
	last := uint32(len(b.labels) - 2)
	for i, at := uint32(0), 0; at < len(b.buf); i++ {
		binary.NativeEndian.PutUint32(b.buf[at+8:], seq+i)
		if i == last {
			flags := binary.NativeEndian.Uint16(b.buf[at+6:])
			binary.NativeEndian.PutUint16(b.buf[at+6:], flags|unix.NLM_F_ACK)
		}
		at += int(binary.NativeEndian.Uint32(b.buf[at:]))
	}
	return last
}
