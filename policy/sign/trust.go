package sign

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Trust is a set of trusted public keys. The zero value trusts none.
type Trust struct{ keys map[string]ed25519.PublicKey } // by fingerprint

// NewTrust parses a list of public keys, each 32 bytes in base64, as printed by `bulkhead policy keygen`. An error
// identifies the key by its position in the list.
func NewTrust(list []string) (Trust, error) {
	var keys []ed25519.PublicKey
	for i, text := range list {
		key, err := ParsePublic(text)
		if err != nil {
			return Trust{}, fmt.Errorf("trust: key %d: %w", i+1, err)
		}
		keys = append(keys, key)
	}
	return TrustIn(keys...), nil
}

// TrustIn returns a Trust that contains the given keys.
func TrustIn(keys ...ed25519.PublicKey) Trust {
	t := Trust{keys: map[string]ed25519.PublicKey{}}
	for _, key := range keys {
		t.keys[Fingerprint(key)] = key
	}
	return t
}

// ParsePublic parses a base64-encoded public key.
func ParsePublic(text string) (ed25519.PublicKey, error) {
	raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil || len(raw) != ed25519.PublicKeySize {
		return nil, fmt.Errorf("not an ed25519 public key: want %d bytes in base64, from bulkhead policy keygen",
			ed25519.PublicKeySize)
	}
	return raw, nil
}

// FormatPublic encodes a public key as base64.
func FormatPublic(key ed25519.PublicKey) string { return base64.StdEncoding.EncodeToString(key) }

// Fingerprint returns the first eight bytes of a key's SHA-256, in hex.
func Fingerprint(key ed25519.PublicKey) string {
	h := sha256.Sum256(key)
	return hex.EncodeToString(h[:8])
}

// Empty reports whether there are no keys, in which case nothing is verified.
func (t Trust) Empty() bool { return len(t.keys) == 0 }

// Hash returns a hash of all keys. Nodes compare it to detect that they trust different keys.
func (t Trust) Hash() []byte {
	h := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(t.keys)) {
		h.Write(t.keys[name])
	}
	return h.Sum(nil)[:8]
}

// Verify verifies a document and returns its signature. Errors: [ErrUnsigned], [ErrUntrusted], [ErrForged], or a parse
// error.
func (t Trust) Verify(text []byte) (Signature, error) {
	d, err := Open(text)
	if err != nil {
		return Signature{}, err
	}
	return t.VerifyDocument(d)
}

// VerifyDocument is like [Trust.Verify] for a parsed document.
func (t Trust) VerifyDocument(d *Document) (Signature, error) {
	s, err := d.Signature()
	if err != nil {
		return Signature{}, err
	}
	key, trusted := t.keys[s.Key]
	if !trusted {
		return s, fmt.Errorf("key %.16q: %w", s.Key, ErrUntrusted)
	}
	return s, d.verify(s, key)
}

func (d *Document) verify(s Signature, key ed25519.PublicKey) error {
	b, err := d.signedBytes(s.At)
	if err != nil {
		return err
	}
	if !ed25519.Verify(key, b, s.bytes) {
		return fmt.Errorf("key %s, %s: %w", s.Key, s.At.Format(timeLayout), ErrForged)
	}
	return nil
}
