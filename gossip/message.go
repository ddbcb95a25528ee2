package gossip

import (
	"errors"
	"fmt"

	"github.com/fxamacker/cbor/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// The first byte of a message is its type. A new meaning needs a new number, so that older nodes reject the message
// instead of misreading it.
const (
	// Broadcasts, which a node forwards if they are new to it.
	msgDelta    byte = iota + 1 // a change of a node state
	msgWrite                    // a write that is urgent, or from a member with protocol 1
	msgAnnounce                 // announces a change or write that is too large for a packet

	// Messages between two nodes.
	msgSummary  // hashes of the sender's whole state
	msgVector   // hashes of all parts
	msgHeads    // the sender's versions in some parts
	msgWant     // a request
	msgContents // buckets of a node state
	msgRecords  // replicated keys

	msgRequest // see ask.go
	msgResponse

	// Protocol 2; see bundle.go.
	msgBundle // a broadcast with a bundle of one piece
	msgOffer  // a broadcast that announces a bundle
	msgPull   // a request for a bundle
	msgPiece  // a part of the response
)

// summary shows in a few bytes whether two nodes have the same state.
type summary struct {
	_          struct{} `cbor:",toarray"`
	NodeStates uint64
	Keys       uint64
}

// vector holds the hash of each part of a node's state, so that two nodes can find the parts that differ.
type vector struct {
	_          struct{} `cbor:",toarray"`
	NodeStates []uint64
	Keys       []uint64
	IsResponse bool // this vector is the response to another one
}

// heads lists the sender's versions in some parts of its state.
type heads struct {
	_          struct{} `cbor:",toarray"`
	NodeStates []stateHead
	Keys       []recordHead
}

type stateHead struct {
	_       struct{} `cbor:",toarray"`
	Owner   string
	Kind    Kind
	Version Version
}

type recordHead struct {
	_     struct{} `cbor:",toarray"`
	Class string
	Key   string
	Rank  uint64
	Time  Timestamp
	Node  string
}

// want requests the data that the sender lacks.
type want struct {
	_          struct{} `cbor:",toarray"`
	NodeStates []wantState
	Keys       []ID
}

type wantState struct {
	_      struct{} `cbor:",toarray"`
	Owner  string
	Kind   Kind
	Have   Version
	Hashes []uint64 // hashes of the sender's buckets; empty if it has none
}

// Limits of received data.
const (
	maxName         = 253       // bytes of a node name (RFC 1123)
	maxKey          = 512       // bytes of the key of an entry or record
	maxValue        = 64 << 10  // bytes of the value of an entry
	maxRecord       = 4 << 20   // bytes of the value of a record
	maxStateEntries = 100_000   // entries of one node state
	maxStateBytes   = 12 << 20  // bytes of the keys and values of one node state, which must fit into a message
	maxStatesBytes  = 256 << 20 // bytes of all other nodes' states of one kind; 100,000 endpoints take about 30 MiB
	maxMessage      = 16 << 20  // memberlist accepts 20 MiB in one stream
	maxBatchBytes   = 256 << 10 // bytes of records in one message
)

// codec encodes messages. It rejects unknown fields.
var codec = rpc.CBOR(cbor.DecOptions{
	MaxNestedLevels:   8,
	MaxArrayElements:  maxStateEntries,
	MaxMapPairs:       64,
	ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
})

// encode returns a message of one of the types above.
func encode(kind byte, body any) []byte { return append([]byte{kind}, mustMarshal(body)...) }

// mustMarshal encodes a value of one of this package's wire types, which cannot fail.
func mustMarshal(v any) []byte {
	b, err := codec.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("gossip: encode %T: %v", v, err))
	}
	return b
}

var errMalformed = errors.New("malformed")

// checked is a pointer to a message body that can check its limits.
type checked[T any] interface {
	*T
	check() error
}

// decode decodes the body of a message and checks its limits. Its errors wrap errMalformed.
func decode[T any, P checked[T]](raw []byte) (*T, error) {
	if len(raw) > maxMessage {
		return nil, fmt.Errorf("%T of %d bytes, at most %d: %w", *new(T), len(raw), maxMessage, errMalformed)
	}
	out := new(T)
	if err := codec.Unmarshal(raw[1:], out); err != nil {
		return nil, fmt.Errorf("%T: %w: %w", *out, errMalformed, err)
	}
	if err := P(out).check(); err != nil {
		return nil, fmt.Errorf("%T: %w: %w", *out, errMalformed, err)
	}
	return out, nil
}

func (s *summary) check() error { return nil }

func (v *vector) check() error {
	if len(v.NodeStates) != parts || len(v.Keys) != parts {
		return fmt.Errorf("%d and %d parts, want %d", len(v.NodeStates), len(v.Keys), parts)
	}
	return nil
}

func (h *heads) check() error {
	var errs []error
	for _, state := range h.NodeStates {
		errs = append(errs, checkNodeState(state.Owner, state.Kind))
	}
	for _, rec := range h.Keys {
		errs = append(errs,
			checkText("key", rec.Key, maxKey),
			checkText("class", rec.Class, maxName),
			checkText("node", rec.Node, maxName),
		)
	}
	return errors.Join(errs...)
}

func (w *want) check() error {
	var errs []error
	for _, state := range w.NodeStates {
		errs = append(errs, checkNodeState(state.Owner, state.Kind))
		if n := len(state.Hashes); n != 0 && n != buckets {
			errs = append(errs, fmt.Errorf("%d buckets, want %d", n, buckets))
		}
	}
	return errors.Join(errs...)
}

func (d *Delta) check() error { return errors.Join(d.Head.check(), checkEntries(d.Entries)) }

func (c *Contents) check() error { return errors.Join(c.Head.check(), checkEntries(c.Entries)) }

func (h *Head) check() error {
	if h.Count > maxStateEntries {
		return fmt.Errorf("a node state of %d entries, at most %d", h.Count, maxStateEntries)
	}
	return checkNodeState(h.Owner, h.Kind)
}

func checkNodeState(owner string, kind Kind) error {
	if kind != Endpoints && kind != Edges {
		return fmt.Errorf("unknown kind of node state: %d", kind)
	}
	return checkText("node", owner, maxName)
}

func checkText(field, text string, limit int) error {
	if text == "" || len(text) > limit {
		return fmt.Errorf("a %s of %d bytes, want 1 to %d", field, len(text), limit)
	}
	return nil
}

func checkEntries(entries []Entry) error {
	for i := range entries {
		if err := checkText("key", entries[i].Key, maxKey); err != nil {
			return err
		}
		if n := len(entries[i].Value); n > maxValue {
			return fmt.Errorf("entry %q of %d bytes, at most %d", entries[i].Key, n, maxValue)
		}
	}
	return nil
}

// records is the body of msgRecords.
type records struct {
	_    struct{} `cbor:",toarray"`
	List []Record
}

func (r *records) check() error {
	for i := range r.List {
		if err := r.List[i].check(); err != nil {
			return err
		}
	}
	return nil
}

func (r *Record) check() error {
	err := errors.Join(checkText("class", r.Class, maxName), checkText("key", r.Key, maxKey), checkText("node", r.Node, maxName))
	if err == nil && len(r.Value) > maxRecord {
		return fmt.Errorf("%s %q of %d bytes, at most %d", r.Class, r.Key, len(r.Value), maxRecord)
	}
	return err
}
