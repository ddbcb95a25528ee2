package nft

import (
	"encoding/binary"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// Batch is one transaction: messages that the kernel carries out together, or none of them.
type Batch struct {
	Buf    Attrs
	Labels []any    // what each message is, as a text or a [fmt.Stringer]: only errors need it
	Tables []Change // that create, take over or delete a table
	Compat bool     // write rules in the form for older kernels

	Destroys bool // delete elements that end by themselves whether they are there or not
	Resizes  bool // the bound of a set can be changed
	ended    bool
	Writes   bool // it changes something for certain
}

func NewBatch() *Batch {
	b := &Batch{Buf: make(Attrs, 0, 512), Labels: make([]any, 0, 8)} // room for a few elements
	b.begin()
	return b
}

func (b *Batch) begin() {
	b.message(unix.NFNL_MSG_BATCH_BEGIN, 0, 0, "begin", func(a *Attrs) { a.U32(batchGeneration, 0) })
}

// Sizes of buffers, in bytes.
const (
	messageRoom = 256     // enough for a message with a few elements
	keptRoom    = 2048    // a batch keeps this much for its next transaction
	pooledRoom  = 1 << 20 // larger buffers are left to the garbage collector
)

// buffers has those of large transactions, which every start of a workload needs.
var buffers sync.Pool

// reserve makes room for n more bytes. It doubles the buffer, because append would copy a large one five times in all.
func (b *Batch) reserve(n int) {
	need := len(b.Buf) + n
	if need <= cap(b.Buf) {
		return
	}
	if need > keptRoom {
		if pooled, ok := buffers.Get().(*Attrs); ok && cap(*pooled) >= need {
			b.Buf = append((*pooled)[:0], b.Buf...)
			return
		}
	}
	b.Buf = slices.Grow(b.Buf, max(n, len(b.Buf)))
}

// Empty makes a new batch of one that was carried out, and keeps nothing but its room.
func (b *Batch) Empty() {
	clear(b.Labels)
	b.Tables = nil
	b.Buf, b.Labels, b.ended, b.Writes = b.Buf[:0], b.Labels[:0], false, false
	if cap(b.Buf) > keptRoom {
		if cap(b.Buf) <= pooledRoom {
			large := b.Buf
			buffers.Put(&large)
		}
		b.Buf, b.Labels = nil, nil
	}
	b.begin()
}

// batchGeneration is NFNL_BATCH_GENID: the kernel refuses the batch with ERESTART where its latest transaction has
// another number. Zero: it does not look.
const (
	batchGeneration = 1
	BeginSize       = HeaderSize + GenSize + 8
)

// after has the batch carried out only if nothing was written since the transaction of that number.
func (b *Batch) after(generation uint32) {
	binary.BigEndian.PutUint32(b.Buf[BeginSize-4:], generation)
}

// Add appends a message of the nf_tables subsystem.
func (b *Batch) Add(kind int, flags uint16, family Family, label any, fill func(*Attrs)) {
	b.message(unix.NFNL_SUBSYS_NFTABLES<<8|uint16(kind), flags, family, label, fill)
}

func (b *Batch) message(kind, flags uint16, family Family, label any, fill func(*Attrs)) {
	at := len(b.Buf)
	b.reserve(messageRoom)
	b.Buf = AppendHeader(b.Buf, kind, flags|unix.NLM_F_REQUEST, uint8(family))
	if fill != nil {
		fill(&b.Buf)
	}
	binary.NativeEndian.PutUint32(b.Buf[at:], uint32(len(b.Buf)-at))
	b.Labels = append(b.Labels, label)
}

// AppendHeader writes struct nlmsghdr and struct nfgenmsg; length and sequence are filled in later.
func AppendHeader(b []byte, kind, flags uint16, family uint8) []byte {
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
	HeaderSize = unix.SizeofNlMsghdr
	GenSize    = 4 // struct nfgenmsg: family, version, and two bytes whose meaning is the subsystem's
)

// finish ends the batch, numbers its messages, and asks for an answer to the last one that counts,
// whose place it returns.
func (b *Batch) finish(seq uint32) uint32 {
	if !b.ended {
		b.message(unix.NFNL_MSG_BATCH_END, 0, 0, "end", nil)
		b.ended = true
	}
	last := uint32(len(b.Labels) - 2)
	for i, at := uint32(0), 0; at < len(b.Buf); i++ {
		binary.NativeEndian.PutUint32(b.Buf[at+8:], seq+i)
		if i == last {
			flags := binary.NativeEndian.Uint16(b.Buf[at+6:])
			binary.NativeEndian.PutUint16(b.Buf[at+6:], flags|unix.NLM_F_ACK)
		}
		at += int(binary.NativeEndian.Uint32(b.Buf[at:]))
	}
	return last
}
