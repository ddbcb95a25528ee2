package store

import (
	"encoding/json"
	"fmt"

	"go.etcd.io/bbolt"
)

// keyShutdownState exists from a clean shutdown until the next start.
var keyShutdownState = []byte("left")

// Shutdown describes the kernel state at a clean shutdown, so that the next daemon can skip reading unchanged rules.
type Shutdown struct {
	Boot  string            // the boot ID; generations and cookies are reused after a reboot
	Node  uint32            // number of the node's latest nftables transaction
	Rules map[uint64][]byte // the result of [firewall.Namespace.Left] by namespace cookie, for workloads without pending changes
}

// TakeLeft returns and deletes the shutdown state, so that it is absent after a crash. If it cannot be deleted, it
// is not returned.
func (s *Store) TakeLeft() (Shutdown, error) {
	raw, err := s.meta(keyShutdownState)
	if err != nil || raw == nil {
		return Shutdown{}, err
	}
	err = s.update("that it is in use", func(tx *bbolt.Tx) error {
		return tx.Bucket(bucketMeta).Delete(keyShutdownState)
	})
	if err != nil {
		return Shutdown{}, err
	}
	var state Shutdown
	if err := json.Unmarshal(raw, &state); err != nil {
		return Shutdown{}, fmt.Errorf("read the previous shutdown state: %w", err)
	}
	return state, nil
}

// PutLeft stores the shutdown state.
func (s *Store) PutLeft(state Shutdown) error {
	raw, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return s.putMeta("shutdown state", keyShutdownState, raw)
}
