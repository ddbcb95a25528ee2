package edgeshare

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

const (
	// markerKey is the entry of a node that reads rows. No edge ID begins with "@".
	markerKey = "@reads rows"
	// blockPrefix is followed by the number of a block, which is one entry with compressed rows.
	blockPrefix = "@rows "

	blockRows     = 64
	maxBlocks     = maxSharedEdges / blockRows
	maxBlockBytes = 64 << 10 // before compression
)

// Marker returns the entry that a node must publish as soon as it joins. Without it, the node counts as an earlier release.
func Marker() gossip.Entry { return gossip.Entry{Key: markerKey, Value: []byte{1}} }

func blockKey(number int) string { return blockPrefix + strconv.Itoa(number) }

// blockNumber is the inverse of blockKey.
func blockNumber(key string) (number int, isBlock bool) {
	text, found := strings.CutPrefix(key, blockPrefix)
	if !found {
		return 0, false
	}
	number, _ = strconv.Atoi(text) // an error fails the comparison below
	return number, number >= 0 && number < maxBlocks && key == blockKey(number)
}

// row is an edge without its details.
type row struct {
	key    flow.Key
	counts counts
}

// counts are the fields of a row except for its key: the varints of [countsOf], and then the waiver. They stay encoded in
// memory, because a node has those of all others.
type counts string

// The bits of the first number of [counts].
const (
	flagEarly = 1 << iota
	flagAdopted
	flagInContainer
	flagHeardAtClient
	flagHeardAtServer
)

func numbersOf(t *flow.Tally) [6]*uint64 {
	return [...]*uint64{&t.Allowed, &t.Denied, &t.WouldDeny, &t.Waived, &t.Unanswered, &t.Bytes}
}

func countsOf(e *flow.Edge) counts {
	var flags uint64
	for bit, isSet := range []bool{e.Early, e.Adopted, e.InContainer, e.AtClient.Heard != 0, e.AtServer.Heard != 0} {
		if isSet {
			flags |= 1 << bit
		}
	}
	var out []byte
	first := e.First.UnixNano()
	for _, n := range []uint64{flags, uint64(first), uint64(e.Last.UnixNano() - first), e.Activity} {
		out = binary.AppendUvarint(out, n)
	}
	for _, t := range []*flow.Tally{&e.AtClient, &e.AtServer} {
		for _, n := range numbersOf(t) {
			out = binary.AppendUvarint(out, *n)
		}
	}
	return counts(append(out, e.Waiver...))
}

// edge decodes the row. Invalid numbers are zero. The last report of each end gets the time of the last use.
func (r row) edge() flow.Edge {
	rest := append(make([]byte, 0, 128), r.counts...)
	next := func() uint64 {
		n, size := binary.Uvarint(rest)
		rest = rest[max(size, 0):]
		return n
	}

	flags := next()
	e := flow.Edge{Key: r.key, Early: flags&flagEarly != 0, Adopted: flags&flagAdopted != 0, InContainer: flags&flagInContainer != 0}
	e.First = time.Unix(0, int64(next())).UTC()
	e.Last = e.First.Add(time.Duration(next()))
	e.Activity = next()
	for _, t := range []*flow.Tally{&e.AtClient, &e.AtServer} {
		for _, n := range numbersOf(t) {
			*n = next()
		}
	}
	e.Waiver = flow.Waiver(rest)
	if flags&flagHeardAtClient != 0 {
		e.AtClient.Heard = e.Last.UnixNano()
	}
	if flags&flagHeardAtServer != 0 {
		e.AtServer.Heard = e.Last.UnixNano()
	}
	return e
}

type wireRow struct {
	_              struct{} `cbor:",toarray"`
	Client, Server wireEnd
	Protocol       identity.Protocol
	Port           uint16
	Counts         []byte
}

type wireEnd struct {
	_               struct{} `cbor:",toarray"`
	Kind            identity.PeerKind
	Namespace, Name string
	Addr            []byte
}

func wireEndOf(e flow.End) wireEnd {
	if e.Kind == identity.Pod {
		return wireEnd{Kind: e.Kind, Namespace: e.Service.Namespace, Name: e.Service.Name}
	}
	return wireEnd{Kind: e.Kind, Name: e.Name, Addr: e.Addr.AsSlice()}
}

func (w wireEnd) end() (e flow.End, valid bool) {
	e.Kind = w.Kind
	switch w.Kind {
	case identity.Pod:
		e.Service = identity.Service{Namespace: w.Namespace, Name: w.Name}
	case identity.World:
		addr, _ := netip.AddrFromSlice(w.Addr) // a named host has none
		e.Name, e.Addr = w.Name, addr.Unmap()
	case identity.Network, identity.VIP:
		e.Name = w.Name
	case identity.Node, identity.Resolver:
	default:
		return e, false
	}
	return e, true
}

var blockCodec = rpc.CBOR(cbor.DecOptions{MaxNestedLevels: 4, MaxArrayElements: blockRows, UTF8: cbor.UTF8DecodeInvalid})

// compressors saves allocating about a MiB of tables for each block.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.DefaultCompression) // the level is valid
	return w
}}

// encodeBlock returns nil if there are no edges, which deletes the entry.
func encodeBlock(edges []*flow.Edge) []byte {
	if len(edges) == 0 {
		return nil
	}
	rows := make([]wireRow, len(edges))
	for i, e := range edges {
		rows[i] = wireRow{Client: wireEndOf(e.Client), Server: wireEndOf(e.Server), Protocol: e.Protocol, Port: e.Port, Counts: []byte(countsOf(e))}
	}
	raw, _ := blockCodec.Marshal(rows) // they have only strings and numbers

	w := compressors.Get().(*flate.Writer)
	defer compressors.Put(w)
	var out bytes.Buffer // writes to it cannot fail
	w.Reset(&out)
	_, _ = w.Write(raw)
	_ = w.Close()
	return out.Bytes()
}

func decodeBlock(value []byte) ([]row, error) {
	raw, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(value)), maxBlockBytes))
	if err != nil {
		return nil, err
	}
	var rows []wireRow
	if err := blockCodec.Unmarshal(raw, &rows); err != nil {
		return nil, err
	}
	out := make([]row, len(rows))
	for i, w := range rows {
		client, validClient := w.Client.end()
		server, validServer := w.Server.end()
		if !validClient || !validServer || w.Protocol == identity.AnyProtocol {
			return nil, fmt.Errorf("row %d: unknown kind of peer, or no protocol", i)
		}
		out[i] = row{flow.Key{Client: client, Server: server, Protocol: w.Protocol, Port: w.Port}, counts(w.Counts)}
	}
	return out, nil
}
