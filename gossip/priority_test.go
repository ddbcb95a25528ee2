package gossip

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"
)

func TestFullEdgesLeaveRoomForEndpoints(t *testing.T) {
	s, other, _ := pair(t)
	send := func(kind Kind, key string, size int) error {
		t.Helper()
		if _, err := other.Write(kind, Entry{Key: key, Value: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
		_, err := s.Receive("other", encode(msgContents, other.states[stateID{"other", kind}].contents(allBuckets)))
		return err
	}
	if err := send(Edges, "call", 100); err != nil {
		t.Fatal(err)
	}
	s.stateBytes[Edges] = maxStatesBytes

	if err := send(Edges, "call", 100); err != nil {
		t.Errorf("a repeated message: %v", err)
	}
	if err := send(Edges, "call", 200); !errors.Is(err, errFull) {
		t.Errorf("a larger edge: %v, want %v", err, errFull)
	}
	if value, _ := s.Entry("other", Edges, "call"); len(value) != 100 || s.Fullness(Edges) != 1 {
		t.Errorf("the refused edge left %d bytes and a fullness of %v, want 100 and 1", len(value), s.Fullness(Edges))
	}
	if err := errors.Join(send(Endpoints, "pod", 1000), send(Edges, "call", 50)); err != nil {
		t.Errorf("an endpoint and a smaller edge: %v", err)
	}
}

func TestLargeStateCanBeRewritten(t *testing.T) {
	s, _, _ := pair(t)
	for round := range 2 {
		var entries []Entry
		for i := range maxStateBytes / maxValue * 2 / 3 {
			entries = append(entries, Entry{Key: fmt.Sprint(i), Value: make([]byte, maxValue-round)})
		}
		if _, err := s.Write(Edges, entries...); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEdgesDelayNoBroadcast(t *testing.T) {
	q := NewQueue(func() int { return 1000 })
	q.Add(stateName(&Head{Kind: Endpoints, Owner: "n"}), []byte("pod"), []byte("pod"))
	for i := range 2 * maxQueue {
		q.Add(stateName(&Head{Kind: Edges, Owner: fmt.Sprint(i)}), make([]byte, 648), []byte("edge"))
	}
	for packet := range Full + Brief {
		messages := q.Take(2, 1300)
		if string(messages[0]) != "pod" || len(messages) < 2 {
			t.Fatalf("packet %d: %.8q, want the endpoint and then edges", packet, messages)
		}
	}
}

func TestEdgesDisplaceNoMessage(t *testing.T) {
	s, _, _ := pair(t)
	about := func(kind Kind) [][]byte {
		ns := s.states[stateID{"me", kind}]
		return [][]byte{
			encode(msgDelta, &Delta{Head: ns.head}), encode(msgContents, ns.contents(allBuckets)), announcementOf(&ns.head), s.Request("me", kind),
		}
	}
	g := newCluster(Config{Node: "me", Key: s.key, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	others := append(about(Endpoints),
		encode(msgWrite, &records{List: []Record{{Class: "quarantine", Key: "shop/web"}}}),
		encode(msgWant, &want{NodeStates: []wantState{s.wanted("me", Edges)}, Keys: []ID{{Class: "policy", Key: "web"}}}),
		encode(msgWant, &want{NodeStates: []wantState{s.wanted("me", Edges), s.wanted("me", Endpoints)}}))
	for _, m := range slices.Concat(slices.Repeat(about(Edges), maxInbox), others) {
		g.NotifyMsg(g.frame(m))
		g.reply("other", m)
	}

	for i, m := range append(others, about(Edges)...) {
		received, _ := g.inbox.next(t.Context())
		sent, _ := g.outbox.next(t.Context())
		if !slices.Equal(received.message, m) || !slices.Equal(sent.message, m) {
			t.Errorf("message %d: received %x and sent %x, want %x", i, received.message, sent.message, m)
		}
	}
}
