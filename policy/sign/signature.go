package sign

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Signature is the parsed value of the signature annotation, "v1,KEY,TIME,SIGNATURE".
type Signature struct {
	Key     string    // fingerprint of the signer's key
	At      time.Time // when it was signed, to the millisecond; of two versions, the later one wins
	Cluster string    // the only cluster for which it is valid; empty for any
	bytes   []byte
}

const (
	format     = "v1"
	timeLayout = "2006-01-02T15:04:05.000Z07:00"
)

// Errors that verification returns.
var (
	ErrUnsigned  = errors.New("not signed")
	ErrUntrusted = errors.New("signed with a key that is not trusted")
	ErrForged    = errors.New("signature mismatch: the document was modified, or the signature belongs to another document")
)

// Serial returns the signing time in Unix milliseconds, which orders the versions of a document.
func (s Signature) Serial() uint64 { return uint64(max(s.At.UnixMilli(), 0)) }

func (s Signature) String() string {
	encoded := base64.RawURLEncoding.EncodeToString(s.bytes)
	return strings.Join([]string{format, s.Key, s.At.UTC().Format(timeLayout), encoded}, ",")
}

// Signature parses the document's annotation without verifying it. Errors: [ErrUnsigned], [ErrForged].
func (d *Document) Signature() (Signature, error) {
	text := d.annotation(Annotation)
	if text == "" {
		return Signature{}, ErrUnsigned
	}
	parts := strings.Split(text, ",")
	if len(parts) != 4 || parts[0] != format {
		return Signature{}, fmt.Errorf("annotation %s: want %s,KEY,TIME,SIGNATURE: %w", Annotation, format, ErrForged)
	}
	at, err := time.Parse(timeLayout, parts[2])
	// Accept only the canonical time format, so that one signature cannot have two serials.
	if err != nil || at.UTC().Format(timeLayout) != parts[2] {
		return Signature{}, fmt.Errorf("annotation %s: time %q: want %s: %w", Annotation, parts[2], timeLayout, ErrForged)
	}
	raw, err := base64.RawURLEncoding.DecodeString(parts[3])
	if err != nil || len(raw) != ed25519.SignatureSize {
		return Signature{}, fmt.Errorf("annotation %s: not a signature of %d bytes in base64: %w",
			Annotation, ed25519.SignatureSize, ErrForged)
	}
	return Signature{Key: parts[1], At: at.UTC(), Cluster: d.annotation(ClusterAnnotation), bytes: raw}, nil
}

// signedBytes returns the bytes that the signature covers.
func (d *Document) signedBytes(at time.Time) ([]byte, error) {
	text, err := d.canonical()
	if err != nil {
		return nil, err
	}
	b := []byte("bulkhead document 1\x00")
	b = binary.BigEndian.AppendUint64(b, uint64(at.UnixMilli()))
	return append(b, text...), nil
}
