package cluster

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// nodeKey reads the signing key of this node, or creates it at the first start. Other nodes identify the node by it.
func nodeKey(dir string) (ed25519.PrivateKey, error) {
	file := filepath.Join(dir, "node.key")
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		_, key, err := ed25519.GenerateKey(nil)
		if err != nil {
			return nil, err
		}
		return key, store.WriteSecret(file, base64.StdEncoding.EncodeToString(key.Seed())+"\n")
	}
	if err == nil {
		err = checkPrivate(file, "this node's key")
	}
	if err != nil {
		return nil, err
	}
	seed, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(text)))
	if err == nil && len(seed) != ed25519.SeedSize {
		err = fmt.Errorf("%d bytes, want %d", len(seed), ed25519.SeedSize)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; put the key back, or remove the file "+
			"and have the other nodes forget this one (bulkhead cluster forget)", file, err)
	}
	return ed25519.NewKeyFromSeed(seed), nil
}

// checkPrivate returns an error if other users can read a key file.
func checkPrivate(file, contents string) error {
	info, err := os.Stat(file)
	if err == nil && info.Mode().Perm()&0o077 != 0 {
		err = fmt.Errorf("%s: mode %#o lets others read %s; chmod 600 %s", file, info.Mode().Perm(), contents, file)
	}
	return err
}

// maxKeyFile limits the file of the cluster's keys, in bytes; a key is one line of 45.
const maxKeyFile = 64 << 10

// readKeyring reads the cluster's keys, one per line in base64. The first one encrypts. A # starts a comment.
func readKeyring(file string) ([][]byte, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, err
	}
	if info.Size() > maxKeyFile {
		return nil, fmt.Errorf("%s: %d bytes, limit %d", file, info.Size(), maxKeyFile)
	}
	if err := checkPrivate(file, "the cluster's keys"); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || !validKeySize(key) {
			return nil, fmt.Errorf("%s:%d: want a key of 16, 24 or 32 bytes in base64", file, n)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s: contains no key; generate one: head -c 32 /dev/urandom | base64", file)
	}
	return keys, nil
}

// validKeySize reports whether a key has one of the sizes of AES.
func validKeySize(key []byte) bool { return len(key) == 16 || len(key) == 24 || len(key) == 32 }

// writeKeyring writes the keys of the cluster after a change.
func writeKeyring(file string, keys [][]byte) error {
	var b bytes.Buffer
	for _, k := range keys {
		b.WriteString(base64.StdEncoding.EncodeToString(k) + "\n")
	}
	return store.WriteSecret(file, b.String())
}
