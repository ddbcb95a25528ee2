package gossip

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// decryptErrors is a log handler that counts the messages that memberlist could not decrypt.
type decryptErrors struct {
	slog.Handler
	n *atomic.Int64
}

func (d decryptErrors) Enabled(context.Context, slog.Level) bool { return true }
func (d decryptErrors) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "ecrypt") {
		d.n.Add(1)
	}
	return nil
}

// startEncrypted starts an encrypted cluster of n nodes. stored returns the keyring that a node last saved.
func startEncrypted(t *testing.T, n int, key []byte) (nodes []*Cluster, stored func(i int) [][]byte, undecrypted *atomic.Int64) {
	t.Helper()
	undecrypted = &atomic.Int64{}
	var mu sync.Mutex
	files := make([][][]byte, n)
	for i := range n {
		_, own, err := ed25519.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		var seeds []string
		if i > 0 {
			seeds = []string{nodes[0].address()}
		}
		g, err := Join(context.Background(), Config{
			Node: fmt.Sprintf("n%d", i), Label: "shop", Key: own, Keyring: [][]byte{key}, Seeds: seeds,
			Bind: netip.MustParseAddrPort("127.0.0.1:0"), Log: slog.New(decryptErrors{slog.DiscardHandler, undecrypted}),
			KeysChanged: func(keys [][]byte) error {
				mu.Lock()
				defer mu.Unlock()
				files[i] = keys
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = g.Close() })
		nodes = append(nodes, g)
	}
	wait.Until(t, "all members everywhere", func() (any, bool) {
		for _, g := range nodes {
			if g.alive.Load() != int64(n) {
				return g.Members(), false
			}
		}
		return nil, true
	})
	return nodes, func(i int) [][]byte {
		mu.Lock()
		defer mu.Unlock()
		return files[i]
	}, undecrypted
}

// Rotating the key under traffic loses no message, and each node stores the new keyring.
func TestKeyRotation(t *testing.T) {
	old, fresh := secret(1), secret(2)
	nodes, stored, undecrypted := startEncrypted(t, 4, old)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()

	end, written := make(chan struct{}), make(chan int)
	go func() { // writes continuously until end is closed
		n := 0
		for {
			select {
			case <-end:
				written <- n
				return
			case <-time.After(2 * time.Millisecond):
			}
			if _, err := nodes[n%4].State.Set("policy", fmt.Sprint(n), []byte("x")); err != nil {
				t.Error(err)
			}
			n++
		}
	}()
	for i, step := range []func() ([]KeyState, error){
		func() ([]KeyState, error) { return nodes[1].InstallKey(ctx, fresh) },
		func() ([]KeyState, error) { return nodes[1].InstallKey(ctx, fresh) }, // repeating a command is not an error
		func() ([]KeyState, error) { return nodes[2].UseKey(ctx, Fingerprint(fresh)) },
		func() ([]KeyState, error) { return nodes[3].RemoveKey(ctx, Fingerprint(old)) },
	} {
		if _, err := step(); err != nil {
			t.Errorf("step %d: %v", i, err)
		}
		time.Sleep(200 * time.Millisecond) // let all nodes send packets with the keys of this step
	}
	close(end)
	n := <-written
	wait.Until(t, "all writes everywhere", func() (any, bool) {
		for _, g := range nodes {
			if len(g.State.List("policy")) != n {
				return g.State.List("policy"), false
			}
		}
		return nil, true
	})
	states, err := nodes[0].Keys(ctx)
	if err != nil || len(states) != 4 {
		t.Fatal(states, err)
	}
	for i, s := range states {
		if s.Primary != Fingerprint(fresh) || len(s.Keys) != 1 {
			t.Errorf("%+v", s)
		}
		if f := stored(i); len(f) != 1 || !bytes.Equal(f[0], fresh) {
			t.Errorf("n%d stored %d keys", i, len(f))
		}
	}
	if undecrypted.Load() > 0 {
		t.Errorf("%d messages could not be decrypted", undecrypted.Load())
	}
}

// A key command that would disconnect a node is rejected and changes nothing.
func TestKeyRefused(t *testing.T) {
	old, fresh := secret(1), secret(2)
	nodes, _, _ := startEncrypted(t, 3, old)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	wants := func(what string, err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", what, err, want)
		}
	}
	_, err := nodes[0].UseKey(ctx, Fingerprint(fresh))
	wants("a key that nobody has", err, "n0, n1, n2 would not understand")
	_, err = nodes[0].RemoveKey(ctx, Fingerprint(old))
	wants("the only key", err, "encrypts with it")
	_, err = nodes[0].RemoveKey(ctx, Fingerprint(fresh))
	wants("a key that nobody has", err, "no node has it")
	_, err = nodes[0].InstallKey(ctx, fresh[:9])
	wants("a key too short", err, "want 16, 24 or 32")

	// While a node is down, InstallKey names it in the error and UseKey is rejected.
	if err := nodes[2].Close(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "n2 is dead", func() (any, bool) { return nodes[0].Members(), nodes[0].member("n2") == nil })
	_, err = nodes[0].InstallKey(ctx, fresh)
	wants("a node away", err, `"n2"`)
	_, err = nodes[0].UseKey(ctx, Fingerprint(fresh))
	wants("a node away", err, "not all nodes are reachable")
	states, _ := nodes[0].Keys(ctx)
	for _, s := range states {
		if s.Node != "n2" && (s.Primary != Fingerprint(old) || len(s.Keys) != 2) {
			t.Errorf("%+v", s)
		}
	}
}

// A full keyring refuses a new key, but not the repeated installation of one that it has.
func TestInstallKeyInFullKeyring(t *testing.T) {
	key := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 32) }
	nodes, _, _ := startEncrypted(t, 1, key(0))
	for i := 1; i < maxKeys; i++ {
		if _, err := nodes[0].InstallKey(t.Context(), key(i)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := nodes[0].InstallKey(t.Context(), key(maxKeys-1)); err != nil {
		t.Errorf("repeated installation: %v", err)
	}
	if _, err := nodes[0].InstallKey(t.Context(), key(maxKeys)); err == nil {
		t.Errorf("more than %d keys were installed", maxKeys)
	}
}
