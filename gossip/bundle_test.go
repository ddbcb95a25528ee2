package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// change writes some keys as one change. The values do not compress, and a size of 0 deletes the keys.
func (w *world) change(m *member, size int, keys ...string) (list []Record) {
	for _, key := range keys {
		var value []byte
		for range size {
			value = append(value, byte(w.random.Uint32()))
		}
		rec, err := m.state.DraftAfter(m.stamped[key], "policy", key, value)
		if err != nil {
			w.t.Fatal(err)
		}
		m.stamped[key] = rec.Time
		list = append(list, rec)
	}
	if err := m.state.Put(list...); err != nil {
		w.t.Fatal(err)
	}
	return list
}

// causality knows, for each write, the state of its writer after the change that it belongs to.
type causality map[recordHead]map[ID]Record

// check applies the records that a node has received to those that it has applied. With each write, the result must have
// everything that its writer had.
func (c causality) check(m *member, applied map[ID]Record) error {
	taken := m.state.TakeRecords()
	for _, rec := range taken {
		applied[rec.ID()] = rec
	}
	for _, rec := range taken {
		for id, needed := range c[rec.head()] {
			if have, known := applied[id]; !known || needed.beats(&have) {
				return fmt.Errorf("%s applies %s of %s without %s of %s", m.name, rec.Key, rec.Node, id.Key, needed.Node)
			}
		}
	}
	return nil
}

// Whatever is lost, delayed, repeated or partitioned, and whichever node dies, no node ever applies a part of a change, or
// a change without an earlier one that its writer had. In the end, all agree.
func TestChangesArriveWhole(t *testing.T) {
	seed := testseed.Get(t)
	for round := range uint64(4) {
		w := newWorld(t, 2+2*int(round), seed+round)
		w.loss, w.streamLoss = 20, 10*int(round)
		past := causality{}
		applied := map[*member]map[ID]Record{}
		disk := map[*member][]byte{}
		for _, m := range w.nodes {
			applied[m] = map[ID]Record{}
		}
		w.received = func(m *member) {
			if err := past.check(m, applied[m]); err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
		}
		restart := func(m *member) { // its unsent messages and its latest changes are lost
			w.start(m)
			w.pinAll()
			clear(applied[m])
			if disk[m] != nil {
				if err := m.state.Restore(disk[m]); err != nil {
					t.Fatal(err)
				}
			}
			w.received(m)
		}

		for range steps(t) {
			m := w.nodes[w.random.IntN(len(w.nodes))]
			switch x := w.random.IntN(100); {
			case x < 35:
				var keys []string
				for _, i := range w.random.Perm(60)[:[]int{1, 2, 3, 40}[w.random.IntN(4)]] {
					keys = append(keys, fmt.Sprint("p", i))
				}
				list := w.change(m, []int{0, 20, 100, 900}[w.random.IntN(4)], keys...)
				after := maps.Clone(m.state.replicated.records)
				for _, rec := range list {
					past[rec.head()], applied[m][rec.ID()] = after, rec
				}
				if x < 5 { // the writer dies while it sends
					for range x {
						w.step()
					}
					restart(m)
				}
			case x < 45:
				disk[m], _ = m.state.Snapshot()
			case x < 48:
				restart(m)
			case x < 50: // it joins as an empty node
				disk[m] = nil
				restart(m)
			case x < 54:
				for i := range w.side {
					w.side[i] = w.random.IntN(2)
				}
			case x < 62:
				clear(w.side)
			}
			w.step()
		}

		clear(w.side)
		for quiet := 0; !w.converged(); quiet++ {
			if w.step(); quiet == 3000 {
				t.Fatalf("round %d: no agreement", round)
			}
		}
	}
}

// pass delivers messages, and returns the responses.
func (w *world) pass(from, to *member, messages ...[]byte) (out [][]byte) {
	w.t.Helper()
	for _, m := range messages {
		replies, err := to.state.Receive(from.name, m)
		if err != nil {
			w.t.Fatal(err)
		}
		out = append(out, replies...)
	}
	return out
}

// broadcasts empties the queue of a node.
func (m *member) broadcasts() (out [][]byte) {
	for _, name := range slices.Sorted(maps.Keys(m.queue)) {
		out = append(out, m.queue[name].full)
	}
	clear(m.queue)
	return out
}

func (w *world) expect(m *member, keys string, behind ...string) {
	w.t.Helper()
	got := ""
	for _, rec := range m.state.List("policy") {
		got += rec.Key
	}
	if got != keys || !slices.Equal(m.state.Behind(0), behind) {
		w.t.Fatalf("%s: got the keys %q, behind %v; want %q, behind %v", m.name, got, m.state.Behind(0), keys, behind)
	}
}

func TestLostChangeHoldsBackNoOther(t *testing.T) {
	w := newWorld(t, 3, 1)
	writer, reader, other := w.nodes[0], w.nodes[1], w.nodes[2]
	w.change(writer, pieceBytes, "a", "b")
	pieces := w.pass(reader, writer, w.pass(writer, reader, writer.broadcasts()...)...)
	w.pass(writer, reader, pieces[1:]...)
	w.expect(reader, "", writer.name)

	w.change(other, 10, "c")
	w.pass(other, reader, other.broadcasts()...)
	w.expect(reader, "c", writer.name)

	reader.state.Forget(writer.name)
	w.expect(reader, "c")
}

func TestAnyMemberCompletesATransfer(t *testing.T) {
	w := newWorld(t, 3, 1)
	writer, reader, other := w.nodes[0], w.nodes[1], w.nodes[2]
	w.change(writer, pieceBytes, "a", "b")
	pieces := w.pass(reader, writer, w.pass(writer, reader, writer.broadcasts()...)...)
	w.pass(writer, other, pieces...)
	w.pass(writer, reader, pieces[1:]...)

	rest := w.pass(reader, other, reader.state.pullMessage())
	if len(rest) != 1 {
		t.Errorf("got %d pieces, want only the missing one", len(rest))
	}
	w.pass(other, reader, rest...)
	w.expect(reader, "ab")
}

// A change that needs several requests arrives, although the keys change after each.
func TestLargeTransferEndsWhileKeysChange(t *testing.T) {
	w := newWorld(t, 2, 1)
	writer, reader := w.nodes[0], w.nodes[1]
	w.change(writer, maxBurst*pieceBytes/2, "a", "b")
	for _, want := range []string{"", "ab", "abc"} {
		w.pass(writer, reader, w.pass(reader, writer, reader.state.pullMessage())...)
		w.expect(reader, want)
		w.change(writer, 10, "c")
	}
}

func TestUrgentWriteWaitsForNothing(t *testing.T) {
	w := newWorld(t, 3, 1)
	writer, reader, late := w.nodes[0], w.nodes[1], w.nodes[2]
	writer.state.urgent = func(rec Record) bool { return rec.Key == "!" }
	w.change(writer, pieceBytes, "a", "b")
	w.change(writer, 10, "!", "c")

	w.pass(writer, reader, writer.broadcasts()...)
	w.expect(reader, "!", writer.name)
	w.pass(writer, late, w.pass(late, writer, late.state.pullMessage())[0])
	w.expect(late, "!")
}

func TestPullCostsOnlyTheChange(t *testing.T) {
	w := newWorld(t, 2, 1)
	writer, reader := w.nodes[0], w.nodes[1]
	for i := range 4 * parts {
		w.change(writer, 500, fmt.Sprint(i))
	}
	w.pass(writer, reader, w.pass(reader, writer, reader.state.pullMessage())...)

	w.change(writer, 10, "1", "2")
	w.change(reader, 10, "3")
	if size := len(slices.Concat(w.pass(reader, writer, reader.state.pullMessage())...)); size > 200 {
		t.Errorf("got a response of %d bytes, want at most 200", size)
	}
}

// A member that claims a result without sending its records only delays them.
func TestFalseResultHidesNoChange(t *testing.T) {
	w := newWorld(t, 3, 1)
	writer, reader, faulty := w.nodes[0], w.nodes[1], w.nodes[2]
	w.change(writer, 10, "a")
	empty := faulty.state.transfers.encode(&bundle{Result: writer.state.markState()}, w.now)
	w.pass(faulty, reader, encode(msgBundle, empty.piece(0)))

	w.pass(writer, reader, w.pass(reader, writer, reader.state.pullMessage())...)
	w.expect(reader, "a")
}

func TestInvalidPieces(t *testing.T) {
	whole := func(data []byte) *piece { return &piece{Sum: checksum(data), Result: 1, Count: 1, Data: data} }
	for name, p := range map[string]*piece{
		"negative index": {Index: -1, Count: 2, Data: []byte{1}},
		"index too high": {Index: 2, Count: 2, Data: []byte{1}},
		"too many":       {Count: maxPieces + 1, Data: []byte{1}},
		"too long":       {Count: 2, Data: make([]byte, pieceBytes+1)},
		"wrong checksum": {Result: 1, Count: 1, Data: compress(mustMarshal(&bundle{}))},
		"not compressed": whole(bytes.Repeat([]byte{0xff}, 9)),
		"no bundle":      whole(compress([]byte("text"))),
		"invalid record": whole(compress(mustMarshal(&bundle{Records: []Record{{}}}))),
	} {
		for _, kind := range []byte{msgBundle, msgPiece} {
			if _, err := newWorld(t, 1, 1).nodes[0].state.Receive("n1", encode(kind, p)); !errors.Is(err, errMalformed) {
				t.Errorf("%s in message %d: got %v, want %v", name, kind, err, errMalformed)
			}
		}
	}
}

func TestUnfinishedTransfersAreLimited(t *testing.T) {
	w := newWorld(t, 2, 1)
	s := w.nodes[1].state
	for sum := range uint64(3 * maxTransfers) {
		w.pass(w.nodes[0], w.nodes[1], encode(msgPiece, &piece{Sum: sum, Result: 1, Count: 2, Data: []byte{1}}))
	}
	kept := len(s.transfers.receiving)
	w.now = w.now.Add(2 * transferLife)
	s.Expire()
	if left := len(s.transfers.receiving); kept != maxTransfers || left != 0 {
		t.Errorf("got %d transfers and later %d, want %d and 0", kept, left, maxTransfers)
	}
}
