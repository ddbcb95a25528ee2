package netsetup

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Restore loads the stored profiles. The daemon can work without them, so an error only sets a warning.
func (b *Baseline) Restore() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.version++
	if err := store.ReadNetworkSetup(b.store, b.profiles); err != nil {
		b.health.Warn("network setup", fmt.Sprintf("the learned network setup of services is lost: %v", err))
	}
}

// Run stores changed profiles until ctx ends.
func (b *Baseline) Run(ctx context.Context) { b.dirty.Run(ctx, b.flush) }

// takeUnstored returns copies of the profiles that were used since the last call, and nil for evicted ones.
func (b *Baseline) takeUnstored() map[string]*Profile {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string]*Profile, len(b.unstored))
	for service := range b.unstored {
		out[service] = nil
		if p := b.profiles[service]; p != nil {
			clone := *p
			clone.Changes = slices.Clone(p.Changes)
			out[service] = &clone
		}
	}
	clear(b.unstored)
	return out
}

func (b *Baseline) flush() bool {
	changed := b.takeUnstored()
	err := store.PutNetworkSetup(b.store, changed)
	if err != nil {
		b.mu.Lock()
		for service := range changed {
			b.unstored[service] = true
		}
		b.mu.Unlock()
	}
	b.health.WarnIf("network setup", err != nil, "the learned network setup of services is not stored: %v", err)
	return err == nil
}
