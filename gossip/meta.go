package gossip

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/fxamacker/cbor/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// meta is the metadata of a node. The node signs it, because memberlist forwards it through other nodes. A later
// version may add fields, but must not reuse their numbers.
type meta struct {
	Key     []byte  `cbor:"1,keyasint"`           // the node's public key
	Leaving bool    `cbor:"2,keyasint,omitempty"` // the node is leaving
	Last    Version `cbor:"3,keyasint,omitempty"` // set with Leaving: the version of the node's endpoints, used to detect a replay
	Version string  `cbor:"4,keyasint,omitempty"` // the version of the program
	Trust   []byte  `cbor:"5,keyasint,omitempty"` // see [Config.Trust]
	Can     uint64  `cbor:"6,keyasint,omitempty"` // capabilities beyond the protocol version; unknown bits are ignored

	// Protocol repeats the highest protocol version, because memberlist reports a restarted node only if its metadata differs.
	Protocol uint8 `cbor:"7,keyasint,omitempty"`
}

// signedBody is the wire format of meta.
type signedBody struct {
	_    struct{} `cbor:",toarray"`
	Body []byte
	Sign []byte // ed25519 over name and body
}

var errImpostor = errors.New("not the key that the node is known by")

// maxProgram limits the bytes of a program version, because memberlist allows 512 for all metadata.
const maxProgram = 64

// lenient ignores the fields that a later version has added.
var lenient = rpc.CBOR(cbor.DecOptions{MaxNestedLevels: 4, MaxArrayElements: 64, MaxMapPairs: 64})

// signedMeta returns the bytes that the signature of a node's metadata covers.
func signedMeta(node string, body []byte) []byte {
	return append([]byte("bulkhead member 1\x00"+node+"\x00"), body...)
}

// sealMeta encodes and signs metadata in at most limit bytes.
func sealMeta(node string, m meta, key ed25519.PrivateKey, limit int) []byte {
	m.Version = m.Version[:min(len(m.Version), maxProgram)]
	for {
		body := mustMarshal(&m)
		signature := ed25519.Sign(key, signedMeta(node, body))
		out := mustMarshal(&signedBody{Body: body, Sign: signature})
		if len(out) <= limit || m.Version == "" {
			return out
		}
		m.Version = "" // try again without it
	}
}

// readMeta decodes metadata without verifying its signature.
func readMeta(b []byte) (meta, error) {
	var s signedBody
	var m meta
	if err := lenient.Unmarshal(b, &s); err != nil {
		return m, fmt.Errorf("node metadata: %w: %w", errMalformed, err)
	}
	if err := lenient.Unmarshal(s.Body, &m); err != nil {
		return m, fmt.Errorf("node metadata: %w: %w", errMalformed, err)
	}
	if strings.ContainsFunc(m.Version, unicode.IsControl) {
		return m, fmt.Errorf("node metadata: version %q: %w", m.Version, errMalformed)
	}
	if len(m.Key) != ed25519.PublicKeySize || len(m.Trust) > 64 || len(m.Version) > maxProgram {
		return m, fmt.Errorf("node metadata: a key of %d bytes, trust of %d, version of %d: %w",
			len(m.Key), len(m.Trust), len(m.Version), errMalformed)
	}
	return m, nil
}

// openMeta decodes and verifies received metadata.
func openMeta(node string, b []byte) (meta, error) {
	// Names are printed in logs and on terminals.
	if len(node) > maxName || strings.ContainsFunc(node, unicode.IsControl) {
		return meta{}, fmt.Errorf("its name has %d bytes, or control characters; want 1 to %d: %w", len(node), maxName, errMalformed)
	}
	m, err := readMeta(b)
	if err != nil {
		return m, err
	}
	var s signedBody
	if err := lenient.Unmarshal(b, &s); err != nil || !ed25519.Verify(m.Key, signedMeta(node, s.Body), s.Sign) {
		return m, fmt.Errorf("node metadata has an invalid signature: %w", ErrForged)
	}
	return m, nil
}
