package netsetup

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// Restore loads the stored profiles. The daemon can work without them, so an error only sets a warning.
func (b *Baseline) Restore() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.version++
	if err := store.ReadValue(b.store, store.NetworkSetup, &b.profiles); err != nil {
		b.health.Warn("network setup", fmt.Sprintf("the learned network setup of services is lost: %v", err))
	}
}

// Run stores changed profiles until ctx ends.
func (b *Baseline) Run(ctx context.Context) { b.dirty.Run(ctx, b.flush) }

func (b *Baseline) flush() bool {
	b.mu.Lock()
	raw, err := json.Marshal(b.profiles)
	b.mu.Unlock()
	if err == nil {
		err = store.PutValue(b.store, store.NetworkSetup, raw)
	}
	text := ""
	if err != nil {
		text = fmt.Sprintf("the learned network setup of services is not stored: %v", err)
	}
	b.health.Warn("network setup", text)
	return err == nil
}
