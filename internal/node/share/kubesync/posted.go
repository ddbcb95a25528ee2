package kubesync

import (
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// maxPosted limits the remembered Events. The oldest are forgotten first.
const maxPosted = 4096

// postedEvents remembers the Events about policies that exist already, so that a rollout of the daemons does not post
// each of them again from every node. Only routineReport uses it.
type postedEvents struct {
	hashes   []uint64
	previous map[uint64]bool // posted before this start, and not seen again since
	dirty    bool
}

// load reads the stored hashes. Like save, it ignores errors, because at worst an Event is posted again.
func (p *postedEvents) load(s *store.Store) {
	_ = store.ReadValue(s, store.PostedEvents, &p.hashes)
	p.previous = map[uint64]bool{}
	for _, h := range p.hashes {
		p.previous[h] = true
	}
}

func (p *postedEvents) save(s *store.Store) {
	if !p.dirty {
		return
	}
	err := store.PutValue(s, store.PostedEvents, p.hashes)
	p.dirty = err != nil
}

// warnOnce writes an Event about a policy unless the previous daemon did.
func (k *API) warnOnce(about live.Reference, reason, message string) error {
	sum := fnv.New64a()
	fmt.Fprint(sum, about, reason, message)
	p := &k.posted
	hash := sum.Sum64()
	if p.previous[hash] {
		delete(p.previous, hash)
		return nil
	}
	err := k.source.WarnOnce(about, reason, message)
	if err == nil && !slices.Contains(p.hashes, hash) {
		if excess := len(p.hashes) + 1 - maxPosted; excess > 0 {
			p.hashes = p.hashes[excess:]
		}
		p.hashes = append(p.hashes, hash)
		p.dirty = true
	}
	return err
}
