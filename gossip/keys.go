package gossip

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"

	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// A key is rotated in three steps, each completed on all nodes before the next, so that no message is lost: install the
// new key for decryption, use it for encryption, and remove the old one.

// Fingerprint identifies a key without revealing it. It is the first eight bytes of the key's SHA-256, in hex.
func Fingerprint(key []byte) string {
	h := sha256.Sum256(key)
	return hex.EncodeToString(h[:8])
}

// KeyState describes the keyring of one node.
type KeyState struct {
	Node    string   `json:"node"`
	Primary string   `json:"primary"` // fingerprint of the encrypting key
	Keys    []string `json:"keys"`    // fingerprints of all keys, sorted
	Error   string   `json:"error,omitempty"`
}

type keyCommand struct {
	_    struct{} `cbor:",toarray"`
	Do   string   // "list", "install", "use" or "remove"
	Key  []byte   // for install
	Name string   // the fingerprint, for use and remove
}

type keyReport struct {
	_       struct{} `cbor:",toarray"`
	Primary string
	Keys    []string
}

// ErrNotEncrypted reports that the cluster was started without keys.
var ErrNotEncrypted = errors.New("gossip is not encrypted: start every node with a key first")

// Keys returns the keyrings of all members, sorted by node.
func (g *Cluster) Keys(ctx context.Context) ([]KeyState, error) {
	return g.runKeyCommand(ctx, keyCommand{Do: "list"})
}

// InstallKey adds a key of 16, 24 or 32 bytes for decryption on all members. The error names the nodes that failed;
// call it again when they are back.
func (g *Cluster) InstallKey(ctx context.Context, key []byte) ([]KeyState, error) {
	if err := memberlist.ValidateKey(key); err != nil {
		return nil, fmt.Errorf("gossip: key of %d bytes: want 16, 24 or 32", len(key))
	}
	return g.runKeyCommand(ctx, keyCommand{Do: "install", Key: key})
}

// UseKey makes all members encrypt with the key that has the given fingerprint. It fails if a member lacks the key or
// cannot be reached.
func (g *Cluster) UseKey(ctx context.Context, fingerprint string) ([]KeyState, error) {
	keyrings, err := g.Keys(ctx)
	if err != nil {
		return keyrings, fmt.Errorf("gossip: key %s is not used, since not all nodes are reachable: %w; "+
			"bring them back, or forget them: bulkhead cluster forget", fingerprint, err)
	}
	var lacking []string
	for _, s := range keyrings {
		if !slices.Contains(s.Keys, fingerprint) {
			lacking = append(lacking, s.Node)
		}
	}
	if len(lacking) > 0 {
		return keyrings, fmt.Errorf("gossip: key %s is not used: %s would not understand; install it there first",
			fingerprint, strings.Join(lacking, ", "))
	}
	return g.runKeyCommand(ctx, keyCommand{Do: "use", Name: fingerprint})
}

// RemoveKey removes the key that has the given fingerprint from all members. It fails if a member encrypts with it or
// cannot be reached, or if no member has it.
func (g *Cluster) RemoveKey(ctx context.Context, fingerprint string) ([]KeyState, error) {
	keyrings, err := g.Keys(ctx)
	if err != nil {
		return keyrings, fmt.Errorf("gossip: key %s is not removed, since not all nodes are reachable: %w; "+
			"bring them back, or forget them: bulkhead cluster forget", fingerprint, err)
	}
	known := false
	for _, s := range keyrings {
		known = known || slices.Contains(s.Keys, fingerprint)
		if s.Primary == fingerprint {
			return keyrings, fmt.Errorf("gossip: key %s is not removed: node %s encrypts with it; use another first",
				fingerprint, s.Node)
		}
	}
	if !known {
		return keyrings, fmt.Errorf("gossip: key %s is not removed: no node has it", fingerprint)
	}
	return g.runKeyCommand(ctx, keyCommand{Do: "remove", Name: fingerprint})
}

// runKeyCommand sends a keyring command to all members concurrently and collects their responses.
func (g *Cluster) runKeyCommand(ctx context.Context, cmd keyCommand) ([]KeyState, error) {
	if g.ring == nil {
		return nil, fmt.Errorf("gossip: keys: %w", ErrNotEncrypted)
	}
	members := slices.DeleteFunc(g.Members(), func(m Member) bool { return m.Status == Left || m.Status == Dead && g.config.Removed(m.Node) })
	out := make([]KeyState, len(members))
	errs := make([]error, len(members))
	rpc.Each(members, func(i int, m Member) {
		r, err := g.keysMethod().Call(ctx, m.Node, cmd)
		out[i] = KeyState{Node: m.Node, Primary: r.Primary, Keys: r.Keys}
		if err != nil {
			missing := rpc.AsMissing(m.Node, err)
			out[i].Error = missing.Reason
			errs[i] = missing.Cause
		}
	})
	return out, errors.Join(errs...)
}

// keysMethod returns the call that applies a keyring command on one node.
func (g *Cluster) keysMethod() rpc.Method[keyCommand, keyReport] {
	return rpc.Method[keyCommand, keyReport]{Name: "keys", Codec: codec, Self: g.config.Node, Serve: g.onKeys, Send: g.Ask}
}

// onKeys applies a keyring command on this node.
func (g *Cluster) onKeys(_ context.Context, from string, cmd keyCommand) (r keyReport, err error) {
	if g.ring == nil {
		return r, ErrNotEncrypted
	}
	if cmd.Do != "list" {
		if err := g.changeKeys(&cmd); err != nil {
			return r, err
		}
		g.log.Info("key", "order", cmd.Do, "key", cmd.Name, "from", from)
	}
	r.Primary = Fingerprint(g.ring.GetPrimaryKey())
	for _, k := range g.ring.GetKeys() {
		r.Keys = append(r.Keys, Fingerprint(k))
	}
	slices.Sort(r.Keys)
	return r, nil
}

// changeKeys changes the keyring and stores it. Repeating a command is not an error.
func (g *Cluster) changeKeys(cmd *keyCommand) error {
	g.keys.Lock()
	defer g.keys.Unlock()
	if cmd.Do == "install" {
		cmd.Name = Fingerprint(cmd.Key) // for the errors below and the caller's log
	}
	if err := g.applyKeyCommand(cmd); err != nil {
		return fmt.Errorf("key %.20s: %w", cmd.Name, err)
	}
	if g.config.KeysChanged == nil {
		return nil
	}
	if err := g.config.KeysChanged(g.ring.GetKeys()); err != nil {
		return fmt.Errorf("key %.20s: done, and not stored: %w", cmd.Name, err)
	}
	return nil
}

func (g *Cluster) applyKeyCommand(cmd *keyCommand) error {
	key := g.keyNamed(cmd.Name)
	switch cmd.Do {
	case "install":
		if key == nil && len(g.ring.GetKeys()) >= maxKeys {
			return fmt.Errorf("there are %d already; remove one first", maxKeys)
		}
		return g.ring.AddKey(cmd.Key)
	case "use":
		if key == nil {
			return errors.New("not installed")
		}
		return g.ring.UseKey(key)
	case "remove":
		if key == nil {
			return nil
		}
		return g.ring.RemoveKey(key)
	}
	return fmt.Errorf("no such order about keys: %.20q", cmd.Do)
}

// maxKeys limits the keyring, because decryption may try every key.
const maxKeys = 8

func (g *Cluster) keyNamed(fingerprint string) []byte {
	for _, k := range g.ring.GetKeys() {
		if Fingerprint(k) == fingerprint {
			return k
		}
	}
	return nil
}
