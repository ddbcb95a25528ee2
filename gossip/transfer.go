package gossip

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// A bundle is compressed and sent in pieces. memberlist abandons a message after ten seconds, so on a link that loses
// packets only short messages arrive, and a node asks again for those that did not.

const (
	pieceBytes     = 16 << 10
	maxBundleBytes = 2 * maxRecordBytes // all values, with their keys
	maxPieces      = maxBundleBytes / pieceBytes
	maxBurst       = 128         // pieces in the response to one pull
	maxTransfers   = 8           // bundles that are kept in each direction, which together have at most maxPieces
	transferLife   = time.Minute // how long an unused one is kept
)

// piece is a part of a compressed bundle.
type piece struct {
	_            struct{} `cbor:",toarray"`
	Sum          uint64   // the checksum of all pieces, which identifies the transfer
	Result       digest   // of the bundle, so that a duplicate need not be decoded
	Index, Count int
	Data         []byte
}

func (p *piece) check() error {
	if p.Index < 0 || p.Index >= p.Count || p.Count > maxPieces || len(p.Data) == 0 || len(p.Data) > pieceBytes {
		return fmt.Errorf("piece %d of %d with %d bytes, want at most %d with 1 to %d",
			p.Index, p.Count, len(p.Data), maxPieces, pieceBytes)
	}
	return nil
}

// progress lists the pieces of a transfer that a node still needs.
type progress struct {
	_       struct{} `cbor:",toarray"`
	Sum     uint64
	Missing []int // at most maxBurst
}

// transfer is a compressed bundle.
type transfer struct {
	sum    uint64
	source uint64 // on the sender: the checksum before compression
	result digest
	pieces [][]byte // nil where one has not arrived
	used   time.Time
}

// transfers has the bundles of several pieces that this node is sending or receiving.
type transfers struct{ sending, receiving []*transfer }

func checksum(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return binary.BigEndian.Uint64(sum[:])
}

// compressors saves allocating about a MiB of tables for each bundle.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.DefaultCompression) // the level is valid
	return w
}}

func compress(raw []byte) []byte {
	w := compressors.Get().(*flate.Writer)
	defer compressors.Put(w)

	var out bytes.Buffer // writes to it cannot fail
	w.Reset(&out)
	_, _ = w.Write(raw)
	_ = w.Close()
	return out.Bytes()
}

// decodeBundle decodes the joined pieces of a bundle. Its errors wrap errMalformed.
func decodeBundle(data []byte, sum uint64) (*bundle, error) {
	if checksum(data) != sum {
		return nil, fmt.Errorf("bundle with a wrong checksum: %w", errMalformed)
	}
	b := new(bundle)
	raw, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(data)), maxBundleBytes))
	if err == nil {
		err = storedCodec.Unmarshal(raw, b)
	}
	if err == nil {
		err = (&records{List: b.Records}).check()
	}
	if err != nil {
		return nil, fmt.Errorf("bundle: %w: %w", errMalformed, err)
	}
	return b, nil
}

// encode returns the transfer of a bundle. Most nodes request the same one, which is compressed once.
func (ts *transfers) encode(b *bundle, now time.Time) *transfer {
	raw := mustMarshal(b)
	source := checksum(raw)
	for _, t := range ts.sending {
		if t.source == source {
			t.used = now
			return t
		}
	}

	data := compress(raw)
	t := &transfer{sum: checksum(data), source: source, result: b.Result, used: now}
	t.pieces = slices.Collect(slices.Chunk(data, pieceBytes))
	if len(t.pieces) > 1 {
		ts.sending = withTransfer(ts.sending, t)
	}
	return t
}

// resume returns a transfer of this node that another has in part, or nil.
func (ts *transfers) resume(partial []progress, now time.Time) *transfer {
	for _, t := range ts.sending {
		if slices.ContainsFunc(partial, func(p progress) bool { return p.Sum == t.sum }) {
			t.used = now
			return t
		}
	}
	return nil
}

func (t *transfer) piece(i int) *piece {
	return &piece{Sum: t.sum, Result: t.result, Index: i, Count: len(t.pieces), Data: t.pieces[i]}
}

// missing returns the messages with the next pieces that a node needs.
func (t *transfer) missing(partial []progress) (out [][]byte) {
	begun := slices.IndexFunc(partial, func(p progress) bool { return p.Sum == t.sum })
	for i := 0; i < len(t.pieces) && len(out) < maxBurst; i++ {
		if begun < 0 || slices.Contains(partial[begun].Missing, i) {
			out = append(out, encode(msgPiece, t.piece(i)))
		}
	}
	return out
}

// receive stores a piece. It returns the bundle if that is complete now, and otherwise nil.
func (ts *transfers) receive(p *piece, now time.Time) (*bundle, error) {
	if p.Count == 1 {
		return decodeBundle(p.Data, p.Sum)
	}
	matches := func(t *transfer) bool { return t.sum == p.Sum && len(t.pieces) == p.Count }
	if !slices.ContainsFunc(ts.receiving, matches) {
		ts.receiving = withTransfer(ts.receiving, &transfer{sum: p.Sum, result: p.Result, pieces: make([][]byte, p.Count)})
	}
	t := ts.receiving[slices.IndexFunc(ts.receiving, matches)]
	t.pieces[p.Index] = p.Data
	t.used = now

	if len(t.progress().Missing) > 0 {
		return nil, nil
	}
	ts.receiving = slices.DeleteFunc(ts.receiving, matches)
	return decodeBundle(slices.Concat(t.pieces...), t.sum)
}

func (t *transfer) progress() progress {
	p := progress{Sum: t.sum}
	for i := 0; i < len(t.pieces) && len(p.Missing) < maxBurst; i++ {
		if t.pieces[i] == nil {
			p.Missing = append(p.Missing, i)
		}
	}
	return p
}

// incomplete returns the progress of the transfers to this node, without those whose result it includes by now.
func (ts *transfers) incomplete(includes func(digest) bool) (out []progress) {
	for _, t := range ts.receiving {
		if !includes(t.result) {
			out = append(out, t.progress())
		}
	}
	return out
}

// withTransfer adds a transfer to a list, and drops the least recently used ones beyond the limits.
func withTransfer(list []*transfer, added *transfer) []*transfer {
	slices.SortStableFunc(list, func(a, b *transfer) int { return b.used.Compare(a.used) })
	out := []*transfer{added}
	pieces := len(added.pieces)
	for _, t := range list {
		pieces += len(t.pieces)
		if pieces <= maxPieces && len(out) < maxTransfers {
			out = append(out, t)
		}
	}
	return out
}

// expire drops the transfers that are no longer used.
func (ts *transfers) expire(now time.Time) {
	unused := func(t *transfer) bool { return now.Sub(t.used).Abs() > transferLife }
	ts.sending = slices.DeleteFunc(ts.sending, unused)
	ts.receiving = slices.DeleteFunc(ts.receiving, unused)
}
