package gossip

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// alarmLog collects the alarms that a node raises.
type alarmLog struct {
	mu   sync.Mutex
	list []Alarm
}

func (h *alarmLog) add(a Alarm) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list = append(h.list, a)
}

func (h *alarmLog) of(node string, kind AlarmKind) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range h.list {
		if a.Node == node && a.Kind == kind {
			n++
		}
	}
	return n
}

// mustBeSigned imitates the daemon's signature check. It accepts only a policy of the form "signed N ...", and returns
// the serial number N as its rank.
func mustBeSigned(rec Record) (uint64, error) {
	var serial uint64
	if _, err := fmt.Sscanf(string(rec.Value), "signed %d", &serial); rec.Class == "policy" && err != nil {
		return 0, errors.New("not signed")
	}
	return serial, nil
}

func startWary(t *testing.T, name string, alarms *alarmLog, seeds ...string) *Cluster {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	c := Config{Node: name, Label: "shop", Key: key, Keyring: [][]byte{secret(1)}, Seeds: seeds,
		Bind: netip.MustParseAddrPort("127.0.0.1:0"), Log: slog.New(slog.DiscardHandler)}
	if alarms != nil {
		c.Alarm, c.Check = alarms.add, mustBeSigned
	}
	g, err := Join(context.Background(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	return g
}

// A compromised member has the cluster's key and its own signing key. Its forged messages do not change the state of
// the other nodes, which raise an alarm that names it and stay in agreement.
func TestRogueMember(t *testing.T) {
	var raised alarmLog
	n1 := startWary(t, "n1", &raised)
	n2 := startWary(t, "n2", &alarmLog{}, n1.address())
	rogue := startWary(t, "rogue", nil, n1.address())
	wait.Until(t, "three members", func() (any, bool) {
		return []any{n1.Members(), n2.Members(), rogue.Members()}, n1.alive.Load() == 3 && n2.alive.Load() == 3 && rogue.alive.Load() == 3
	})
	write := func(g *Cluster, key, value string) {
		t.Helper()
		if _, err := g.State.Write(Endpoints, Entry{Key: key, Value: []byte(value)}); err != nil {
			t.Fatal(err)
		}
	}
	write(n2, "web", "first")
	wait.Until(t, "n2's workload at the rogue's", func() (any, bool) {
		_, ok := rogue.State.Entry("n2", Endpoints, "web")
		return rogue.State.Entries("n2", Endpoints), ok
	})
	rogue.State.mu.Lock()
	old := rogue.State.states[stateID{"n2", Endpoints}].contents(allBuckets) // an earlier state of n2, with a valid signature
	rogue.State.mu.Unlock()
	if _, err := n2.State.Set("policy", "p", []byte("signed 1 old")); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the old policy at the rogue's", func() (any, bool) {
		_, ok := rogue.State.Get("policy", "p")
		return rogue.State.List("policy"), ok
	})
	if _, err := n2.State.Set("policy", "p", []byte("signed 2 new")); err != nil {
		t.Fatal(err)
	}
	write(n2, "web", "second")
	settled := func() bool {
		r, _ := n1.State.Get("policy", "p")
		e, _ := n1.State.Entry("n2", Endpoints, "web")
		return string(r.Value) == "signed 2 new" && string(e) == "second" && bytes.Equal(n1.State.Summary(), n2.State.Summary())
	}
	wait.Until(t, "all agree", func() (any, bool) { return []any{n1.State.Summary(), n2.State.Summary()}, settled() })
	before := n1.State.Summary()

	send := func(from string, messages ...[]byte) {
		t.Helper()
		for _, m := range messages {
			frame := append(append([]byte{byte(len(from))}, from...), m...)
			if err := rogue.list.Load().SendReliable(rogue.member("n1"), frame); err != nil {
				t.Fatal(err)
			}
		}
	}
	later := Delta{Head: old.Head, From: 0, Entries: []Entry{{Key: "web", Value: []byte("mine")}}}
	later.Head.Version.Seq += 100
	forged := func(d Delta, key ed25519.PrivateKey) []byte {
		d.Head.Sign = ed25519.Sign(key, d.Head.signed())
		return encode(msgDelta, &d)
	}
	write1 := func(value string, at time.Time, node string) []byte {
		return encode(msgWrite, &records{List: []Record{{Class: "policy", Key: "p", Time: timestampAt(at), Node: node, Value: []byte(value)}}})
	}
	soon := time.Now().Add(time.Hour)
	huge := binary.BigEndian.AppendUint32([]byte{msgDelta, 0x9a}, 0xffffffff) // the header of a CBOR array with four billion elements
	cases := []struct {
		name    string
		from    string
		message []byte
		kind    AlarmKind // "": no alarm
	}{
		{"another node's state, signed by itself", "rogue", forged(later, rogue.config.Key), AlarmForged},
		{"another node's state, unsigned", "rogue", encode(msgDelta, &later), AlarmForged},
		{"in the name of its owner", "n2", forged(later, rogue.config.Key), AlarmForged},
		{"the owner's own old word again", "rogue", encode(msgContents, old), ""},
		{"a state of nobody", "rogue", forged(Delta{Head: Head{Owner: "ghost", Kind: Endpoints, Version: Version{Epoch: 1, Seq: 1}}}, rogue.config.Key), ""},
		{"a policy that nobody signed", "rogue", write1("open all", soon, "rogue"), AlarmRefused},
		{"its deletion", "rogue", encode(msgWrite, &records{List: []Record{{Class: "policy", Key: "p", Time: timestampAt(soon), Node: "n2"}}}), AlarmRefused},
		{"an old signed policy with a young time", "rogue", write1("signed 1 old", soon, "n2"), ""},
		{"a write from next year", "rogue", write1("signed 9 x", time.Now().Add(400*24*time.Hour), "n2"), AlarmMalformed},
		{"nothing", "rogue", nil, AlarmMalformed},
		{"noise", "rogue", []byte{msgContents, 0xff, 0xff, 0xff}, AlarmMalformed},
		{"an array that fills memory", "rogue", huge, AlarmMalformed},
		{"a later version's message", "rogue", []byte{200, 1, 2}, ""},
		{"an order about keys that is none", "rogue", encode(msgRequest, &request{ID: 1, What: "keys", Body: []byte{0xff}}), ""},
		{"an unsolicited response", "rogue", encode(msgResponse, &response{ID: 99, Body: []byte("x")}), ""},
	}
	for _, c := range cases {
		n1.alarms.mu.Lock()
		clear(n1.alarms.raised) // disable the rate limit, so that each case raises its alarm
		n1.alarms.mu.Unlock()
		was := raised.of(c.from, c.kind)
		heard := n1.counts.Refused.Load()
		send(c.from, c.message)
		if c.kind != "" {
			wait.Until(t, c.name+": the alarm", func() (any, bool) {
				got := raised.of(c.from, c.kind)
				return got, got == was+1
			})
			if n1.counts.Refused.Load() == heard {
				t.Errorf("%s: not counted", c.name)
			}
		}
	}
	// This frame ends in the middle of the sender's name.
	if err := rogue.list.Load().SendReliable(rogue.member("n1"), []byte{250, 'x'}); err != nil {
		t.Fatal(err)
	}

	// A flood of rejected writes stores nothing, raises only a few alarms and does not block valid changes.
	for i := range 60 {
		var many records
		for j := range 50 {
			many.List = append(many.List, Record{Class: "policy", Key: fmt.Sprint(i, " ", j), Time: timestampAt(soon), Node: fmt.Sprint("n", i), Value: bytes.Repeat([]byte("x"), 1000)})
		}
		send("rogue", encode(msgRecords, &many))
	}
	write(n2, "web", "third")
	wait.Until(t, "an honest change comes through", func() (any, bool) {
		e, _ := n1.State.Entry("n2", Endpoints, "web")
		return string(e), string(e) == "third"
	})
	if n := len(n1.State.List("policy")); n != 1 {
		t.Errorf("%d policies after the flood, want 1", n)
	}
	if n := raised.of("rogue", AlarmRefused); n > 8 {
		t.Errorf("told %d times of refused writes", n)
	}
	write(n2, "web", "second")
	wait.Until(t, "all agree again", func() (any, bool) {
		return []any{n1.Members(), n1.State.Summary(), n2.State.Summary()}, settled() && n1.alive.Load() == 3
	})
	if bytes.Equal(before, n1.State.Summary()) {
		t.Error("n2's new version is not in the summary") // the entries are the same, the version is not
	}
}

// Metadata is accepted only if it is well-formed and signed for the node's name with the key that it contains. One node
// therefore cannot announce that another is leaving.
func TestMemberData(t *testing.T) {
	_, a, _ := ed25519.GenerateKey(nil)
	_, b, _ := ed25519.GenerateKey(nil)
	about := meta{Key: a.Public().(ed25519.PublicKey), Version: strings.Repeat("v", 400), Leaving: true}
	good := sealMeta("n1", about, a, 512)
	if m, err := openMeta("n1", good); err != nil || !m.Leaving || len(good) > 512 {
		t.Fatalf("%d bytes, %+v, %v", len(good), m, err)
	}
	for name, c := range map[string]struct {
		node string
		data []byte
		want error
	}{
		"another's data":        {"n2", good, ErrForged},
		"signed by another":     {"n1", sealMeta("n1", about, b, 512), ErrForged},
		"cut off":               {"n1", good[:len(good)-1], errMalformed},
		"nothing":               {"n1", nil, errMalformed},
		"a name for terminals":  {"n\x1b[2J", sealMeta("n\x1b[2J", about, a, 512), errMalformed},
		"a version for them":    {"n1", sealMeta("n1", meta{Key: about.Key, Version: "\x1b[2J"}, a, 512), errMalformed},
		"more than it may hold": {"n1", sealMeta("n1", meta{Key: about.Key, Trust: make([]byte, 65)}, a, 512), errMalformed},
	} {
		if _, err := openMeta(c.node, c.data); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// Metadata fields that a later version adds are ignored.
func TestMemberDataOfALaterVersion(t *testing.T) {
	_, key, _ := ed25519.GenerateKey(nil)
	body, err := codec.Marshal(map[int]any{1: []byte(key.Public().(ed25519.PublicKey)), 4: "9.0", 77: "new", 78: []int{1, 2}})
	if err != nil {
		t.Fatal(err)
	}
	data, err := codec.Marshal(&signedBody{Body: body, Sign: ed25519.Sign(key, signedMeta("n9", body))})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := openMeta("n9", data); err != nil || m.Version != "9.0" {
		t.Errorf("%+v, %v", m, err)
	}
}

func FuzzMemberData(f *testing.F) {
	_, key, _ := ed25519.GenerateKey(nil)
	f.Add("n1", sealMeta("n1", meta{Key: key.Public().(ed25519.PublicKey), Version: "1"}, key, 512))
	f.Fuzz(func(t *testing.T, node string, data []byte) {
		if m, err := openMeta(node, data); err == nil && len(m.Key) != ed25519.PublicKeySize {
			t.Fatal("a key of another size")
		}
	})
}

func FuzzFrame(f *testing.F) {
	f.Add([]byte{2, 'n', '1', msgSummary, 0x82, 0, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		x, err := readFrame(data)
		if err != nil {
			return
		}
		_ = x.kind()
		if _, err := decode[request](append([]byte{msgRequest}, x.message...)); err == nil {
			_, _ = decode[response](append([]byte{msgResponse}, x.message...))
		}
	})
}
